package endpoint

import (
	"context"
	"sync/atomic"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// tasksKey is the metadata key of the flow's protocol.TaskTable.
const tasksKey = "tasks"

// tableKeeper stores the table of tasks, so that limits and failure tasks hold while no worker runs.
type tableKeeper struct {
	maintenance
	latest  atomic.Pointer[protocol.TaskTable]
	changed chan struct{}
}

// DeclaredTasks is Stats().DeclaredTasks, without the cost of the other figures.
func (p *Producer) DeclaredTasks() *protocol.TaskTable { return p.table.latest.Load() }

// read returns nil if the table is absent. A damaged one cannot be waited for, because only a worker
// can announce it again, and no worker registers before the load has ended.
func (k *tableKeeper) read(ctx context.Context) (*protocol.TaskTable, error) {
	if !k.queue.HasFeatures() {
		return nil, nil
	}
	values, err := k.queue.ReadMetadata(ctx, []string{tasksKey})
	if _, err := queue.DamagedKeys(err); err != nil {
		return nil, err
	}
	table, _ := protocol.ParseTaskTable(values[0])
	k.latest.CompareAndSwap(nil, table)
	return table, nil
}

// observe takes the Controller's table after each step.
func (k *tableKeeper) observe(table *protocol.TaskTable) {
	if table != nil && k.latest.Load() != table {
		k.latest.Store(table)
		nudge(k.changed)
	}
}

// run stores each change until ctx ends.
func (k *tableKeeper) run(ctx context.Context) {
	k.repeatOnDemand(ctx, k.changed, "storing the table of tasks failed", func() error {
		table := k.latest.Load()
		if !k.queue.HasFeatures() {
			return nil
		}
		if err := table.Validate(); err != nil { // the tables of several revisions can exceed the bounds together
			k.log.Info("the table of tasks is not stored", "cause", err.Error())
			return nil
		}
		return k.queue.WriteMetadata(ctx, k.queue.currentEpoch(), []queue.Metadata{{Key: tasksKey, Value: table.JSON()}}, nil)
	})
}

// nudge wakes the reader of a channel with room for one element.
func nudge(wake chan<- struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}

// repeatOnDemand calls work after each nudge, and again with a back-off until it succeeds or ctx ends.
func (m *maintenance) repeatOnDemand(ctx context.Context, wake <-chan struct{}, failure string, work func() error) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		}
		delays := backoff.Exponential{Initial: retryInitial, Max: retryMax}
		for err := work(); err != nil; err = work() {
			m.log.V(1).Info(failure, "cause", err.Error())
			if !sleep(ctx, m.clock, delays.Next()) {
				return
			}
		}
	}
}
