package ledger

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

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
