package ledger

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// LostValue is what an import stores for a damaged value, so that it does not become an absent one.
const LostValue = "\x00the value was lost to damage"

// StoredMetadata returns what a store has read for a key. intact says that the value has passed its checksum.
func StoredMetadata(key string, value []byte, intact bool) queue.Metadata {
	if !intact || string(value) == LostValue {
		return queue.Metadata{Key: key, Damaged: true}
	}
	return queue.Metadata{Key: key, Value: value}
}

// MetadataList returns the answer of ListMetadata, from that of the store.
func MetadataList(found []queue.Metadata, err error) ([]queue.Metadata, error) {
	if err != nil || len(found) == 0 {
		return nil, err
	}
	var damaged []string
	for _, m := range found {
		if m.Damaged {
			damaged = append(damaged, m.Key)
		}
	}
	if len(damaged) > 0 {
		return found, &queue.DamagedMetadataError{Keys: damaged}
	}
	return found, nil
}

// MetadataValues is MetadataList for ReadMetadata.
func MetadataValues(found []queue.Metadata, err error) ([][]byte, error) {
	found, err = MetadataList(found, err)
	values := make([][]byte, len(found))
	for i, m := range found {
		values[i] = m.Value
	}
	return values, err
}

// CheckMetadata returns an error that wraps protocol.ErrInvalid if a change exceeds a limit.
func CheckMetadata(changes []queue.Metadata) error {
	for i := range changes {
		if err := changes[i].Validate(); err != nil {
			return err
		}
	}
	return nil
}

// ImportMetadata is ImportBatches for the metadata. It is called after that and before ImportOutcomes.
func ImportMetadata(ctx context.Context, s queue.Snapshot, write func([]queue.Metadata) error) error {
	var previous string
	return importAll(ctx, s.Metadata, write, func(m *queue.Metadata) (int, error) {
		if m.Damaged {
			m.Value = []byte(LostValue)
		}
		switch err := m.Validate(); {
		case err != nil:
			return 0, err
		case len(m.Value) == 0:
			return 0, fmt.Errorf("%w: the metadata key %.64q has no value", protocol.ErrInvalid, m.Key)
		case m.Key <= previous:
			return 0, fmt.Errorf("%w: the metadata key %.64q must be above %.64q", protocol.ErrInvalid, m.Key, previous)
		}
		previous = m.Key
		return len(m.Key) + len(m.Value), nil
	})
}
