package queue

import (
	"errors"
	"fmt"
	"unicode/utf8"
)

// Metadata is a value that a producer keeps beside the jobs, such as the counts of a batch of jobs.
// A queue does not interpret it.
type Metadata struct {
	Key   string
	Value []byte
	// Damaged is set, and Value is nil, if the queue has the key but has lost its value. An import keeps
	// that state, and a write of the key ends it.
	Damaged bool
}

// DamagedMetadataError says that some of the values that were asked for are damaged. It comes with
// the intact ones. A caller must not treat a damaged value as absent.
type DamagedMetadataError struct{ Keys []string }

func (e *DamagedMetadataError) Error() string {
	return fmt.Sprintf("%d records of the queue's metadata are damaged; check the queue's storage", len(e.Keys))
}

// DamagedKeys takes an error of ReadMetadata or ListMetadata apart. other is nil if the intact values were read.
func DamagedKeys(err error) (keys []string, other error) {
	if damage, ok := errors.AsType[*DamagedMetadataError](err); ok {
		return damage.Keys, nil
	}
	return nil, err
}

// Bounds of Metadata.
const (
	MaxMetadataKeyBytes   = 1024
	MaxMetadataValueBytes = 64 << 10
)

// Validate returns an error that wraps protocol.ErrInvalid unless a queue can hold the key and the value.
func (m *Metadata) Validate() error {
	switch {
	case m.Key == "" || len(m.Key) > MaxMetadataKeyBytes || !utf8.ValidString(m.Key):
		return invalid("a metadata key must have 1 to %d bytes of UTF-8", MaxMetadataKeyBytes)
	case len(m.Value) > MaxMetadataValueBytes:
		return invalid("a metadata value has %d bytes, the limit is %d", len(m.Value), MaxMetadataValueBytes)
	}
	return nil
}
