package protocol

import (
	"bytes"
	"encoding/json/jsontext"
)

// Canonical returns one form for all JSON texts of the same value, and any other bytes as they are.
// Integers keep all their digits, because ids can exceed what a float64 holds.
func Canonical(text []byte) []byte {
	value := jsontext.Value(bytes.Clone(text))
	if value.Canonicalize(jsontext.CanonicalizeRawInts(false)) != nil {
		return text
	}
	return value
}
