package queue

import (
	"fmt"
	"io"
)

// Secret is a key of 256 bits. It formats as a fixed word, whatever the verb, so that no log or error shows it.
type Secret [32]byte

// NewSecret reads a secret from random, which should be crypto/rand.Reader outside tests.
func NewSecret(random io.Reader) (Secret, error) {
	var s Secret
	if _, err := io.ReadFull(random, s[:]); err != nil {
		return Secret{}, fmt.Errorf("making a secret: %w", err)
	}
	return s, nil
}

const hidden = "[secret]"

// Format implements fmt.Formatter.
func (Secret) Format(f fmt.State, _ rune) { _, _ = io.WriteString(f, hidden) }

// MarshalText implements encoding.TextMarshaler. It redacts the secret for loggers that write JSON.
func (Secret) MarshalText() ([]byte, error) { return []byte(hidden), nil }
