package ledger

import "github.com/workpulling/workpulling/runtime/queue"

// CheckMetadata returns an error that wraps protocol.ErrInvalid if a change exceeds a limit.
func CheckMetadata(changes []queue.Metadata) error {
	for i := range changes {
		if err := changes[i].Validate(); err != nil {
			return err
		}
	}
	return nil
}
