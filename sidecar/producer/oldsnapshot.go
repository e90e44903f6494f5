package producer

import (
	"context"
	"errors"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// checkSnapshot updates q.oldSnapshot, and logs a new one.
func (q *lazyQueue) checkSnapshot(ctx context.Context) {
	database, err := q.SnapshotWatcher()
	if err != nil {
		return
	}
	holder, age, err := database.OldSnapshot(ctx)
	if err != nil {
		q.identity.log.V(1).Info("Cannot look for old database snapshots", "cause", err.Error())
	}
	found := &protocolv1.OldSnapshot{Holder: holder, Minutes: int64(age.Minutes())}
	if found.Minutes < 1 {
		q.oldSnapshot.Store(nil)
	} else if q.oldSnapshot.Swap(found) == nil {
		problem := flowstate.OldSnapshot(found)
		q.identity.log.Error(errors.New(problem.Cause), "The queue slows down", "remedy", problem.Remedy)
	}
}
