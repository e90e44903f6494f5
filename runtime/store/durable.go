package store

import (
	"context"
	"time"

	"github.com/workpulling/workpulling/runtime/queue"
)

// Only durable back-ends have the methods of this file. They are not part of Store, because mostly
// whoever opens the queue uses them.

// Shared reports whether several processes can open the back-end at once.
func (a *Adapter) Shared() bool {
	_, err := as[queue.Shared](a)
	return err == nil
}

// Owner implements queue.Shared.
func (a *Adapter) Owner(ctx context.Context) (owner queue.Owner, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.Shared) error {
		owner, err = q.Owner(ctx)
		return err
	})
	return owner, err
}

// ListStranded implements queue.StrandedLister.
func (a *Adapter) ListStranded(ctx context.Context) (queues []queue.Summary, err error) {
	err = call(ctx, a, func(ctx context.Context, q queue.StrandedLister) error {
		queues, err = q.ListStranded(ctx)
		return err
	})
	return queues, err
}

// Exporter returns the back-end if it can be backed up.
func (a *Adapter) Exporter() (queue.Exporter, error) { return as[queue.Exporter](a) }

// Importer returns the back-end if it can be restored.
func (a *Adapter) Importer() (queue.Importer, error) { return as[queue.Importer](a) }

// Continue implements queue.Successor. former must be a back-end, not an Adapter.
func (a *Adapter) Continue(former queue.WorkQueue) {
	if q, err := as[queue.Successor](a); err == nil {
		q.Continue(former)
	}
}

// UnusedBytes returns the free space within the files of a Local queue.
func (a *Adapter) UnusedBytes() (int64, error) {
	q, err := as[interface{ UnusedBytes() int64 }](a)
	if err != nil {
		return 0, err
	}
	return q.UnusedBytes(), nil
}

// ServerStart returns when the database server started.
func (a *Adapter) ServerStart() time.Time {
	if q, err := as[interface{ ServerStart() time.Time }](a); err == nil {
		return q.ServerStart()
	}
	return time.Time{}
}

// SnapshotWatcher is a database that can name the session which holds its oldest snapshot.
type SnapshotWatcher interface {
	OldSnapshot(context.Context) (holder string, age time.Duration, err error)
}

// SnapshotWatcher returns the back-end if it is such a database.
func (a *Adapter) SnapshotWatcher() (SnapshotWatcher, error) { return as[SnapshotWatcher](a) }
