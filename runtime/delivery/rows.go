package delivery

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// PackedRows gathers the rows of one load in a few bytes each, for Loaded.Packed. It shares nothing
// with its Controller, so a host may fill it on another goroutine.
type PackedRows struct {
	packed  backlog.Packed
	indexed *backlog.IndexedRows // those with options, or not due yet
	options optionsSeen
	// The rows of the jobs that the Controller has in memory keep their id and go to whole.
	inMemory map[string]struct{}
	whole    []wholeRow
	// cancelled are the rows with CancelRequested.
	cancelled []queue.JobRef
	lives     lives
	started   []int64 // the sequences of the rows with Started

	expireRetries bool

	table     *protocol.TaskTable
	suspended []string
	// numbering has the limited tasks as taskLimiter.numbering does, and taskIDs their ids from the first row on.
	numbering []protocol.Task
	taskIDs   map[string]schedule.TaskID

	last int64 // store sequence
	err  error // about the first row that cannot be right
}

type wholeRow struct {
	backlog.Meta
	id        string
	notBefore time.Time
}

// NewPackedRows returns an empty PackedRows for the answer to one LoadQueue.
func (c *Controller) NewPackedRows() *PackedRows {
	r := &PackedRows{inMemory: make(map[string]struct{}, len(c.jobs.byID)), expireRetries: c.cfg.ExpireRetries}
	r.lives = lives{}
	r.indexed = backlog.NewIndexedRows(c.keyLimits(), c.wall(c.now))
	r.table, r.suspended, r.numbering = c.table.merged, c.table.suspended, c.limiter.numbering()
	for id := range c.jobs.byID {
		r.inMemory[id] = struct{}{}
	}
	return r
}

// SetTasks passes the latest Stats.DeclaredTasks that the host has stored, before the first row. The Controller
// ignores it if it has a table already.
func (r *PackedRows) SetTasks(stored *protocol.TaskTable) { r.table = cmp.Or(r.table, stored) }

func (r *PackedRows) taskID(name string) schedule.TaskID {
	if r.taskIDs != nil {
		return r.taskIDs[name]
	}
	r.taskIDs = map[string]schedule.TaskID{}
	for _, task := range limitedOf(r.table, r.suspended) {
		i := slices.IndexFunc(r.numbering, func(known protocol.Task) bool { return known.Name == task.Name })
		if i < 0 {
			i = len(r.numbering)
			r.numbering = append(r.numbering, task)
		}
		r.taskIDs[task.Name] = schedule.TaskID(i + 1)
	}
	return r.taskIDs[name]
}

// Add takes the next row that WorkQueue.Load visits. A row that is out of order or has no id makes
// the Controller fail when it gets the rows.
func (r *PackedRows) Add(row queue.Row) {
	meta := backlog.MetaOfRow(row)
	meta.EndExpiryOfRetry(r.expireRetries)
	meta.Guards.Task = r.taskID(row.Type)
	r.options.note(&meta)
	r.lives.note(row)
	switch _, inMemory := r.inMemory[row.MessageID]; {
	case r.err != nil: // the first error stands
	case row.StoreSeq <= r.last:
		r.err = fmt.Errorf("%w: row %d after row %d", queue.ErrConflict, row.StoreSeq, r.last)
	case row.MessageID == "":
		r.err = fmt.Errorf("%w: row %d has no message id", queue.ErrConflict, row.StoreSeq)
	case inMemory:
		r.whole = append(r.whole, wholeRow{meta, row.MessageID, backlog.StartOf(&row.Schedule)})
	case !r.indexed.Add(meta, row.MessageID, backlog.StartOf(&row.Schedule)):
		r.packed.Add(meta, row.MessageID)
	}
	if row.CancelRequested {
		r.cancelled = append(r.cancelled, row.JobRef)
	}
	if row.Started {
		r.started = append(r.started, row.StoreSeq)
	}
	r.last = row.StoreSeq
}

// check returns an error if the rows and the rest of a load cannot be right.
func (r *PackedRows) check(ev Loaded) error {
	switch {
	case ev.Epoch == 0:
		return fmt.Errorf("%w: epoch 0", queue.ErrConflict)
	case r.err == nil && r.last > max(ev.State.Cursor, 0):
		return fmt.Errorf("%w: row %d is above cursor %d", queue.ErrConflict, r.last, ev.State.Cursor)
	}
	return r.err
}

// unpack returns, in store order, the rows that must keep their id. A read or a claim may have
// brought a job into memory since NewPackedRows; its row is taken out of the packed ones.
func (r *PackedRows) unpack(inMemory map[string]*job) []wholeRow {
	for id, j := range inMemory {
		if _, expected := r.inMemory[id]; expected {
			continue
		}
		if meta, ok := r.packed.Take(j.Ref()); ok {
			r.whole = append(r.whole, wholeRow{Meta: meta, id: id})
		} else if meta, notBefore, ok := r.indexed.Take(j.Ref()); ok {
			r.whole = append(r.whole, wholeRow{meta, id, notBefore})
		}
	}
	slices.SortFunc(r.whole, func(a, b wholeRow) int { return cmp.Compare(a.Seq, b.Seq) })
	return r.whole
}
