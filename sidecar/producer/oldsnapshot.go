package producer

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// oldSnapshot is a database snapshot that slows the queue.
type oldSnapshot struct {
	holder  string
	minutes int
}

const oldSnapshotRemedy = "end that transaction or let it finish"

func (s *oldSnapshot) cause() string {
	return fmt.Sprintf("%s has held a database snapshot for at least %d min, which makes writes slower and slower", s.holder, s.minutes)
}

type snapshotWatcher interface {
	OldSnapshot(context.Context) (holder string, age time.Duration, err error)
}

// checkSnapshot updates q.oldSnapshot, and logs a new one.
func (q *lazyQueue) checkSnapshot(ctx context.Context) {
	database, err := backAs[snapshotWatcher](q)
	if err != nil {
		return
	}
	holder, age, err := database.OldSnapshot(ctx)
	if err != nil {
		q.identity.log.V(1).Info("Cannot look for old database snapshots", "cause", err.Error())
	}
	found := &oldSnapshot{holder: holder, minutes: int(age.Minutes())}
	if found.minutes < 1 {
		q.oldSnapshot.Store(nil)
	} else if q.oldSnapshot.Swap(found) == nil {
		q.identity.log.Error(errors.New(found.cause()), "The queue slows down", "remedy", oldSnapshotRemedy)
	}
}
