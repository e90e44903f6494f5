package queue

import (
	"context"
	"unicode/utf8"
)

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

// MetadataKeeper is implemented by back-ends that support batches of jobs. Metadata does not raise the
// queue's format: an earlier release ignores it, and may lose it. If the stored data cannot hold
// metadata, every method returns an error that wraps errors.ErrUnsupported.
type MetadataKeeper interface {
	// ReadMetadata returns the value of each key, or nil for one that is absent or damaged.
	ReadMetadata(ctx context.Context, keys []string) ([][]byte, error)

	// ListMetadata returns at most limit values with a key above after and below before, in the order
	// of the keys' bytes. It skips damaged ones.
	ListMetadata(ctx context.Context, after, before string, limit int) ([]Metadata, error)

	// WriteMetadata sets values with distinct keys, and adds the callbacks under the next numbers, in
	// one durable step. An empty value removes its key. It can return ErrFull, unless it only removes;
	// such a write may take several steps on a full volume.
	WriteMetadata(ctx context.Context, epoch Epoch, changes []Metadata, callbacks []Callback) error
}
