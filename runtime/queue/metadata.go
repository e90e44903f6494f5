package queue

import "unicode/utf8"

// Metadata is a value that a producer keeps beside the jobs, such as the counts of a batch of jobs.
// A queue does not interpret it.
type Metadata struct {
	Key   string
	Value []byte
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
