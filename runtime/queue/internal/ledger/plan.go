package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"hash/maphash"
	"math/bits"
	"slices"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// View is what a store holds at one moment. Entries of every status are found, tombstones included.
type View interface {
	ByID(id string) (Entry, bool, error)
	BySequence(seq int64) (Entry, bool, error)
}

// Direct is a View that finds entries faster by sequence than by id.
type Direct interface {
	// Entry returns the entry with both the sequence and the id of ref, which the caller only reads.
	// After nil, the caller asks ByID.
	Entry(ref queue.JobRef) *Entry
}

// Change is one entry that a batch creates or alters. The store writes After, moving the entry between its indexes where the
// two differ; when After is settled and Before was not, the job's bytes go.
type Change struct {
	// Before has StoreSeq 0 for a new entry.
	Before, After Entry
	// Job is the index in Batch.Stores of a new entry's bytes, and -1 for an old entry. The bytes are to be written only if After
	// is not settled.
	Job int

	erases bool
}

// New tells whether the entry did not exist before.
func (c Change) New() bool { return c.Before.StoreSeq == 0 }

// Growth is by how much the change raises the numbers of stored and of dead-lettered jobs. Tombstones are not counted.
func (c *Change) Growth() (stored, dead int64) {
	is := func(e *Entry, status Status) int64 {
		if e.Status == status {
			return 1
		}
		return 0
	}
	return is(&c.After, Stored) - is(&c.Before, Stored), is(&c.After, DeadLettered) - is(&c.Before, DeadLettered)
}

// ResultGrowth is by how much the change raises the totals of the results.
func (c *Change) ResultGrowth() (results, bytes int64) {
	if c.Before.Outcome == c.After.Outcome {
		return 0, 0
	}
	before, after := c.Before.ResultInfo().Bytes, c.After.ResultInfo().Bytes
	return min(after, 1) - min(before, 1), after - before
}

// Forgets reports whether the change removes its entry, with the job's bytes, history and result. A later
// change of the same plan may store the id again.
func (c *Change) Forgets() bool { return c.After.StoreSeq == 0 }

// EndsHistory reports whether the job's history goes although its entry stays.
func (c *Change) EndsHistory() bool {
	dropped := c.After.Status == Dropped && !c.Before.Settled()
	expired := c.After.Forgotten() && !c.Before.Forgotten() && !c.New()
	erasedAtEnd := c.After.Settled() && !c.Before.Settled() && c.After.erasedAtEnd()
	return dropped || expired || erasedAtEnd || c.erases
}

// Plan is the effect of a valid batch: one Change per entry, in the order of first access.
type Plan struct {
	Changes []Change
	Result  queue.Result

	// The following parts need no Change, and outlive Release.

	// Audit and Callbacks have no numbers yet.
	Audit     []queue.AuditLine
	Callbacks []queue.Callback
	// History is added with MergeHistory, and goes with its job's id.
	History []queue.JobAttempt
	// Checkpoints has at most one for each job. A checkpoint goes with its job's bytes.
	Checkpoints []queue.Checkpoint

	planner *planner
}

// Release recycles the memory of Changes, which must not be used afterwards. Calling it is optional.
func (p Plan) Release() {
	if p.planner != nil && cap(p.planner.touched) <= maxPooledChanges {
		clear(p.planner.touched)
		clear(p.planner.slots)
		clear(p.planner.attempts)
		p.planner.view = nil // the pool keeps no store alive
		planners.Put(p.planner)
	}
}

// planners pools the planners of released plans, up to a capacity of maxPooledChanges each.
var planners = sync.Pool{New: func() any { return &planner{details: sharedDetails{}} }}

const maxPooledChanges = 4096

// Apply plans one batch against a store whose append cursor is cursor. An error of the view is returned as it is; every other
// error wraps queue.ErrConflict.
func Apply(view View, cursor int64, batch Batch, now time.Time) (Plan, error) {
	plan, err := planBatch(view, cursor, &batch, now)
	if batch.cursor > cursor && errors.Is(err, queue.ErrConflict) {
		return Plan{}, &queue.RegressedError{Cursor: cursor, SeenCursor: batch.cursor}
	}
	return plan, err
}

func planBatch(view View, cursor int64, batch *Batch, now time.Time) (Plan, error) {
	p := newPlanner(view, cursor, batch, now)
	var plan Plan
	stores, err := p.stores(batch, &plan)
	if err != nil {
		return Plan{}, err
	}
	for _, ref := range batch.accepts {
		if err := p.update("accept", ref, func(e *Entry) bool { return e.accept(p.now) }); err != nil {
			return Plan{}, err
		}
	}
	for _, r := range batch.attempts {
		if err := p.update("record attempt", r.JobRef, func(e *Entry) bool { return e.attempt(r) }); err != nil {
			return Plan{}, err
		}
	}
	if err := cmp.Or(p.history(batch), p.reschedules(batch, &plan), p.starts(batch), p.checkpoints(batch, &plan)); err != nil {
		return Plan{}, err
	}
	if err := cmp.Or(p.deadLetters(batch), p.confirms(batch, &plan), p.cancels(batch, &plan)); err != nil {
		return Plan{}, err
	}
	if len(plan.Checkpoints) > 0 {
		plan.Checkpoints = p.lastCheckpoints(plan.Checkpoints)
	}
	plan.Changes, plan.Result, plan.planner = p.changes(), queue.Result{Cursor: p.cursor, Stores: stores}, p
	if batch.callbacks || len(batch.deadLetters) > 0 {
		plan.Callbacks = callbacksOf(batch, plan.Changes, p.now)
	}
	return plan, nil
}

// Redrive plans putting a dead letter back among the stored jobs. queue.ErrNotFound if ref is none.
func Redrive(view View, ref queue.JobRef) (Change, error) {
	return alter(view, ref, func(e *Entry) bool {
		if e.Status != DeadLettered {
			return false
		}
		e.Status, e.Attempts, e.Uncounted, e.Reason, e.Since = Stored, 0, 0, "", time.Time{}
		d := e.Details.Value()
		d.Schedule.NotBefore, d.Schedule.Expires = time.Time{}, time.Time{}
		d.Schedule.Held = false
		d.setName(d.uniqueName()) // a redrive counts as a new call
		e.Details = e.Details.replace(d)
		return true
	})
}

// Drop plans settling a dead letter without a confirm. queue.ErrNotFound if ref is none.
func Drop(view View, ref queue.JobRef, now time.Time) (Change, error) {
	return alter(view, ref, func(e *Entry) bool {
		return e.Status == DeadLettered && e.settle(Dropped, normalizeTime(now))
	})
}

// AcceptOrphan plans a person's accept of a job. queue.ErrNotFound if ref is no orphan.
func AcceptOrphan(view View, ref queue.JobRef, now time.Time) (Change, error) {
	return alter(view, ref, func(e *Entry) bool { return e.accept(normalizeTime(now)) })
}

func alter(view View, ref queue.JobRef, operation func(*Entry) bool) (Change, error) {
	before, ok, err := view.ByID(ref.MessageID)
	if err != nil {
		return Change{}, err
	}
	after := before
	if !ok || before.StoreSeq != ref.StoreSeq || !operation(&after) {
		return Change{}, errNotFound(ref)
	}
	return Change{Before: before, After: after, Job: -1}, nil
}

func errNotFound(ref queue.JobRef) error {
	return fmt.Errorf("%w: message %q with sequence %d", queue.ErrNotFound, ref.MessageID, ref.StoreSeq)
}

// normalizeTime drops the monotonic reading and the zone, so that a time equals itself after a restart.
func normalizeTime(now time.Time) time.Time { return now.UTC().Round(0) }

// planner holds working copies of the entries that one batch touches; the altered ones become the
// plan. Most batches touch each job once, so the copies are allocated together.
type planner struct {
	view    View
	now     time.Time
	start   int64 // the cursor before the batch
	cursor  int64
	touched []Change
	altered []bool  // parallel to touched
	slots   []int32 // open-addressed hash table by id: the index in touched plus one, or 0 if free

	details   sharedDetails
	attempts  []*queue.JobAttempt // those of the batch that are to be kept
	forgotten []int64             // sequences of the replaced jobs
}

// seed prevents submitters from choosing ids that collide. No plan depends on it.
var seed = maphash.MakeSeed()

func newPlanner(view View, cursor int64, batch *Batch, now time.Time) *planner {
	p, size := planners.Get().(*planner), batch.size()
	p.view, p.now, p.start, p.cursor = view, normalizeTime(now), cursor, cursor
	p.forgotten, p.attempts = p.forgotten[:0], p.attempts[:0]
	p.touched, p.altered = slices.Grow(p.touched[:0], size), slices.Grow(p.altered[:0], size)
	if slots := 2 << bits.Len(uint(size)); slots <= cap(p.slots) {
		p.slots = p.slots[:slots]
	} else {
		p.slots = make([]int32, slots)
	}
	return p
}

// notFound is the index that find returns for an unknown id.
const notFound = -1

func (p *planner) stores(batch *Batch, plan *Plan) ([]queue.StoreResult, error) {
	if batch.submissions() == 0 {
		return nil, nil
	}
	results := make([]queue.StoreResult, 0, batch.submissions())
	for i := range batch.submissions() {
		s := batch.submission(i)
		n, err := p.find(queue.JobRef{MessageID: s.id})
		if err != nil {
			return nil, err
		}
		if n != notFound && !p.replace(n, s.replaces, plan) {
			known := &p.touched[n].After
			results = append(results, queue.StoreResult{StoreSeq: known.StoreSeq, Verdict: known.verdict(s.digest)})
			continue
		}
		if batch.cursor != p.start {
			return nil, fmt.Errorf("%w: new message %q proposed after cursor %d, the cursor is %d", queue.ErrConflict, s.id, batch.cursor, p.start)
		}
		if p.cursor >= protocol.MaxSequence {
			return nil, fmt.Errorf("%w: the sequence space is used up", queue.ErrConflict)
		}
		results = append(results, queue.StoreResult{StoreSeq: p.append(i, s), Verdict: protocol.StoredNew})
	}
	return results, nil
}

func (p *planner) append(job int, s submission) int64 {
	p.cursor++
	// No repeat after a crash would acknowledge these. The caller of a merge has another id, and the
	// dead letter of a failure job may have been redriven by then.
	isMerge := s.replaces != nil && s.replaces.Merge
	accepted := isMerge || protocol.FailedSequence(s.id) != 0
	c := p.touch(p.slot(s.id))
	c.Job, c.After = job, Entry{
		MessageID: s.id, StoreSeq: p.cursor,
		Digest: s.digest, Status: Stored, PayloadBytes: s.payloadBytes, StoredAt: p.now,
		Accepted: accepted,
	}
	if s.scheduled() {
		c.After.Details = &Details{Schedule: scheduleOf(*s.schedule), Type: s.jobType, Submitter: s.submitter}
		c.After.Details.setName(s.schedule.Unique)
	} else {
		c.After.Details = p.details.of(s.jobType, s.submitter)
	}
	p.altered[len(p.altered)-1] = true
	return p.cursor
}

// update applies an operation to the entry that ref names. It is a no-op for a compacted or forgotten job, even
// if the id was stored again. A ref that was provably never issued is a conflict (G-128, G-129,
// G-X07).
func (p *planner) update(what string, ref queue.JobRef, operation func(*Entry) bool) error {
	n, err := p.find(ref)
	if err != nil {
		return err
	}
	if n != notFound && !p.touched[n].After.Forgotten() {
		entry := &p.touched[n].After
		if entry.StoreSeq == ref.StoreSeq {
			p.altered[n] = operation(entry) || p.altered[n]
			return nil
		}
		if ref.StoreSeq > entry.StoreSeq {
			return fmt.Errorf("%w: %s: message %q has sequence %d, not %d", queue.ErrConflict, what, ref.MessageID, entry.StoreSeq, ref.StoreSeq)
		}
	}
	if ref.MessageID == "" || ref.StoreSeq < 1 || ref.StoreSeq > p.cursor {
		return fmt.Errorf("%w: %s: message %q with sequence %d was never issued", queue.ErrConflict, what, ref.MessageID, ref.StoreSeq)
	}
	held, err := p.sequenceExists(ref.StoreSeq)
	if err != nil {
		return err
	}
	if held {
		return fmt.Errorf("%w: %s: sequence %d belongs to another message than %q", queue.ErrConflict, what, ref.StoreSeq, ref.MessageID)
	}
	return nil
}

// find returns the index of an entry's working copy. The sequence of ref is 0 if it is unknown.
func (p *planner) find(ref queue.JobRef) (int, error) {
	slot := p.slot(ref.MessageID)
	if *slot != 0 {
		return int(*slot) - 1, nil
	}
	var known *Entry
	if view, ok := p.view.(Direct); ok && ref.StoreSeq > 0 {
		known = view.Entry(ref)
	}
	if known == nil {
		e, ok, err := p.view.ByID(ref.MessageID)
		if err != nil || !ok {
			return notFound, err
		}
		known = &e
	}
	c := p.touch(slot)
	c.Before, c.After, c.Job = *known, *known, -1
	return int(*slot) - 1, nil
}

// slot is where the index of the id is, or would be put.
func (p *planner) slot(id string) *int32 {
	mask := uint64(len(p.slots) - 1)
	for at := maphash.String(seed, id); ; at++ {
		slot := &p.slots[at&mask]
		if *slot == 0 || p.touched[*slot-1].After.MessageID == id {
			return slot
		}
	}
}

// touch appends an empty working copy and points slot to it.
func (p *planner) touch(slot *int32) *Change {
	p.touched, p.altered = append(p.touched, Change{}), append(p.altered, false)
	*slot = int32(len(p.touched))
	return &p.touched[len(p.touched)-1]
}

// sequenceExists reports whether an entry that is not forgotten has the sequence. Only repeated operations need it.
func (p *planner) sequenceExists(seq int64) (bool, error) {
	if seq > p.start && seq <= p.cursor { // issued by this batch
		return true, nil
	}
	if slices.Contains(p.forgotten, seq) {
		return false, nil
	}
	e, ok, err := p.view.BySequence(seq)
	return ok && !e.Forgotten(), err
}

// changes compacts touched to the altered entries and returns them.
func (p *planner) changes() []Change {
	n := 0
	for i := range p.touched {
		if p.altered[i] {
			if n < i {
				p.touched[n] = p.touched[i]
			}
			n++
		}
	}
	return p.touched[:n]
}
