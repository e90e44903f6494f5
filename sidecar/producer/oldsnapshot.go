package producer

import (
	"context"
	"errors"
	"time"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/store"
)

// snapshotWatcher is a database that can name the session which holds its oldest snapshot.
type snapshotWatcher interface {
	OldSnapshot(context.Context) (holder string, age time.Duration, err error)
}

// checkSnapshot updates q.oldSnapshot, and logs a new one.
func (q *lazyQueue) checkSnapshot(ctx context.Context) {
	database, err := store.As[snapshotWatcher](q.Adapter)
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
