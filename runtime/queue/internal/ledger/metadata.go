package ledger

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/runtime/internal/summaries"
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

// Summaries returns the metadata for the jobs that the changes settle or replace. commit may be nil.
func Summaries(commit *summaries.Commit, changes ...Change) (metadata []queue.Metadata) {
	if commit == nil {
		return nil
	}
	for i := range changes {
		c := &changes[i]
		if c.Before.Settled() {
			continue
		}
		if c.Forgets() {
			metadata = commit.Append(metadata, c.Before.Row())
		} else if c.After.Settled() {
			metadata = commit.Append(metadata, c.After.Row())
		}
	}
	return metadata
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
