package backlog

import (
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/waits"
)

// Backlog holds jobs of type J. Methods that return a job return the zero value if there is none.
// It is not safe for concurrent use.
type Backlog[J Job[J]] struct {
	newJob func() J

	// New jobs arrive in store order and cost O(1).
	fresh    fifo[J]
	held     fifo[J] // see Hold
	newest   int64   // highest sequence that ever joined fresh
	heldUpTo int64   // newest when Hold was called; 0 without a hold

	// Jobs that came back, or whose payload was read back.
	returned container.Heap[*Entry[J]] // untried
	retries  container.Heap[*Entry[J]]
	delayed  container.Heap[*Entry[J]]
	// delayedFor counts the jobs in delayed.
	delayedFor waits.Counts

	// Jobs whose payload is needed soon.
	wanted  container.Heap[*Entry[J]]
	reading []*Entry[J]
	unnamed map[int64]*Entry[J] // those without a MessageID, by sequence

	coldStopped bool // see PauseCold

	yield  int       // how many untried jobs go before the next retry
	sample *Entry[J] // see Sample
	plain  totals    // of the jobs outside the index

	indexed[J]
}

// New returns an empty backlog. It calls newJob for a zero job each time it unpacks one.
func New[J Job[J]](newJob func() J) *Backlog[J] {
	moved := func(e *Entry[J], i int) { e.index = int64(i) }
	return &Backlog[J]{
		newJob:   newJob,
		returned: container.NewHeap(bySeq[J], moved),
		retries:  container.NewHeap(byRank[J], moved),
		delayed:  container.NewHeap(byDue[J], moved),
		wanted:   container.NewHeap(byRank[J], moved),
		unnamed:  map[int64]*Entry[J]{},
		index:    schedule.New(schedule.Limits{}), resident: map[schedule.ID]*Entry[J]{},
	}
}

// Counts are the totals of a backlog.
type Counts struct {
	// Runnable counts those of the Jobs that wait only for their turn.
	Jobs, Runnable int
	// Of the runnable jobs without options, Ready have their payload in memory and Cold have not been
	// prefetched. The others are being read.
	Ready, Cold int
	// Retrying counts the jobs with Meta.Retrying, whatever they wait for.
	Retrying int
	// Bytes is the payload size of all jobs, in memory or not.
	Bytes int64
}

// Counts returns the totals in O(1).
func (b *Backlog[J]) Counts() Counts {
	indexed := b.index.Counts()
	return Counts{
		Jobs: b.plainRunnable() + b.held.len() + b.delayed.Len() + b.index.Len(), Runnable: b.plainRunnable() + b.index.Runnable(),
		Ready: b.ready(), Cold: b.fresh.unloaded(),
		Retrying: b.plain.retrying + indexed.Retrying, Bytes: b.plain.bytes + indexed.Bytes,
	}
}

func (b *Backlog[J]) ready() int    { return b.fresh.loaded + b.returned.Len() + b.retries.Len() }
func (b *Backlog[J]) fetching() int { return b.wanted.Len() + len(b.reading) - b.indexFetching }

// plainRunnable counts the runnable jobs outside the index.
func (b *Backlog[J]) plainRunnable() int { return b.ready() + b.fresh.unloaded() + b.fetching() }

// Add takes a job that was just stored. If its payload is not in memory, Add may pack it and return
// false: j is then of no further use.
func (b *Backlog[J]) Add(j J) (kept bool) {
	e := b.enter(j)
	switch {
	case e.belongsInIndex() && !e.Loaded():
		b.index.Add(b.indexJob(e), b.wall(b.now))
		return false
	case e.belongsInIndex():
		b.enterIndex(e)
		return true
	case e.Seq <= b.newest || e.Loaded() && b.fresh.unloaded() > 0:
		b.insert(e)
		return true
	case e.Loaded():
		b.fresh.push(e)
	default:
		b.fresh.packed.Add(e.Meta, e.Body.MessageID)
	}
	b.newest = e.Seq
	return e.Queued()
}

// Requeue puts a job back where its store sequence says: before all that were stored later (G-103).
// A job that left with Take gets its turn back.
func (b *Backlog[J]) Requeue(j J) {
	hadTurn := j.entry().state&taken != 0
	e := b.enter(j)
	e.state |= handedOut
	if e.belongsInIndex() {
		e.due = min(e.due, b.now)
		b.enterIndex(e)
	} else {
		b.insert(e)
	}
	if hadTurn && !b.index.Empty() {
		b.index.Refund(e.Key, e.Guards.Task, e.Priority)
	}
}

// Delay puts a job back that must not run before due.
func (b *Backlog[J]) Delay(j J, why waits.Reason, due time.Duration) {
	e := b.enter(j)
	e.state |= handedOut
	e.Wait = why
	e.due = due
	if e.timed = e.belongsInIndex(); e.timed {
		b.enterIndex(e)
	} else {
		b.push(inDelayed, e)
		b.delayedFor[why]++
	}
}

// Release makes the delayed jobs runnable that are due, and sets the expired ones aside. It does a
// bounded part of that for the jobs with options; see NextDeadline.
func (b *Backlog[J]) Release(now time.Duration) {
	if b.now = now; !b.index.Empty() {
		b.advanceIndex()
	}
	for b.delayed.Len() > 0 && b.delayed.Peek().due <= now {
		b.delayedFor[b.delayed.Peek().Wait]--
		b.insert(b.delayed.Pop())
	}
}

// NextDeadline returns when Release has work next, or false if it has none.
func (b *Backlog[J]) NextDeadline() (time.Duration, bool) {
	at := time.Duration(math.MaxInt64)
	if !b.index.Empty() {
		at = b.indexDeadline()
	}
	if b.delayed.Len() > 0 {
		at = min(at, b.delayed.Peek().due)
	}
	return at, at != math.MaxInt64
}

// Remove takes a queued job out, wherever it is. Unlike Take, it does not count as the job's turn.
// The job occupies its key until it comes back or Vacate is called.
func (b *Backlog[J]) Remove(j J) { b.remove(j.entry()) }

// Discard is Remove for a job that is to end without a start. Its key loses no turn to that.
func (b *Backlog[J]) Discard(j J) {
	e := j.entry()
	b.BeginRemoval(e.Key)
	b.remove(e)
	e.state |= discarded
}

// Holds reports whether the job with a store sequence is here without its MessageID. The caller
// keeps track of the other jobs.
func (b *Backlog[J]) Holds(seq int64) bool {
	if id := b.index.Find(seq); id != 0 {
		e := b.resident[id]
		return e == nil || e.Body.MessageID == ""
	}
	_, packed := b.fifoOf(seq).packed.find(seq)
	return packed || b.unnamed[seq] != nil
}

// Find returns a job for which Holds is true, if the ref's MessageID matches, and gives it that id.
// The job stays in the backlog.
func (b *Backlog[J]) Find(ref queue.JobRef) (j J) {
	e := b.unnamed[ref.StoreSeq]
	if id := b.index.Find(ref.StoreSeq); id != 0 {
		e = b.peekIndexed(id)
	} else if e == nil {
		e = b.peekPacked(ref.StoreSeq)
	}
	if e == nil || e.Body.MessageID != "" || e.idHash != hashID(ref.MessageID) {
		return j
	}
	b.Identify(e.job, ref.MessageID)
	return e.job
}

// Identify gives an unpacked job its MessageID.
func (b *Backlog[J]) Identify(j J, messageID string) {
	e := j.entry()
	e.Body.MessageID = messageID
	delete(b.unnamed, e.Seq)
}

// Oldest returns the lowest store sequence of the jobs that are not delayed, or 0 if there is none.
// It leaves out those that the index has held for a time; see LongestOverdue.
func (b *Backlog[J]) Oldest() int64 {
	oldest, _ := b.index.Oldest()
	see := func(seq int64) {
		if seq != 0 && (oldest == 0 || seq < oldest) {
			oldest = seq
		}
	}
	see(b.held.oldest())
	see(b.fresh.oldest())
	if b.returned.Len() > 0 {
		see(b.returned.Peek().Seq)
	}
	for _, entries := range [][]*Entry[J]{b.retries.Items(), b.wanted.Items(), b.reading} {
		for _, e := range entries {
			if !e.Indexed() {
				see(e.Seq)
			}
		}
	}
	return oldest
}

// Jobs lists every job in no particular order, the packed ones as temporary copies. It is for
// checks of invariants: it allocates for each packed job.
func (b *Backlog[J]) Jobs() []J {
	entries := slices.Concat(
		b.returned.Items(), b.retries.Items(), b.delayed.Items(), b.wanted.Items(), b.reading)
	entries = slices.DeleteFunc(entries, (*Entry[J]).Indexed)
	for _, id := range b.index.After(0, math.MaxInt32) {
		entries = append(entries, b.peekIndexed(id))
	}
	for _, f := range []*fifo[J]{&b.held, &b.fresh} {
		for n := f.ring.First(); n < f.ring.End(); n++ {
			entries = append(entries, f.ring.At(n))
		}
		for n := f.packed.runs.First(); n < f.packed.runs.End(); n++ {
			for r := f.packed.runs.At(n); r.jobs > 0; {
				entries = append(entries, b.unpack(r.pop()))
			}
		}
	}
	jobs := make([]J, 0, len(entries))
	for _, e := range entries {
		if e != nil {
			jobs = append(jobs, e.job)
		}
	}
	return jobs
}

// enter counts a job in. The caller puts the entry into a container.
func (b *Backlog[J]) enter(j J) *Entry[J] {
	e := j.entry()
	e.job = j
	e.failures = int32(j.Failures())
	e.urgent = false
	e.id = 0
	e.scheduled = false
	e.state.clear(taken | idle)
	e.EndExpiryOfRetry(b.expireRetries)
	if !e.belongsInIndex() {
		b.plain.add(&e.Meta, 1)
	}
	return e
}

// insert puts a runnable job into the heap that suits it.
func (b *Backlog[J]) insert(e *Entry[J]) {
	switch {
	case e.Indexed(): // its payload was read
		e.location = inIndex
		b.indexFetching--
	case !e.Loaded():
		b.push(inWanted, e)
	case e.tried():
		b.push(inRetries, e)
	default:
		b.push(inReturned, e)
	}
}

func (b *Backlog[J]) push(to location, e *Entry[J]) {
	e.location = to
	b.heap(to).Push(e)
}

func (b *Backlog[J]) remove(e *Entry[J]) {
	if b.sample == e {
		b.sample = nil
	}
	if e.Indexed() {
		b.leaveIndex(e)
		return
	}
	b.unlink(e)
	b.plain.add(&e.Meta, -1)
}

// unlink takes an entry out of its container.
func (b *Backlog[J]) unlink(e *Entry[J]) {
	switch e.location {
	case inRing:
		b.fifoOf(e.Seq).remove(e)
	case inPacked:
		b.fifoOf(e.Seq).packed.remove(e.Seq)
	case inReading:
		last := len(b.reading) - 1
		b.reading[last].index = e.index
		b.reading[e.index] = b.reading[last]
		b.reading[last] = nil
		b.reading = b.reading[:last]
	case inDelayed:
		b.delayed.Remove(int(e.index))
		b.delayedFor[e.Wait]--
	default:
		b.heap(e.location).Remove(int(e.index))
	}
	e.location = outside
}

func (b *Backlog[J]) heap(l location) *container.Heap[*Entry[J]] {
	switch l {
	case inReturned:
		return &b.returned
	case inRetries:
		return &b.retries
	case inWanted:
		return &b.wanted
	case inDelayed:
		return &b.delayed
	default:
		panic("backlog: the job is not queued")
	}
}

func (b *Backlog[J]) fifoOf(seq int64) *fifo[J] {
	if seq <= b.heldUpTo {
		return &b.held
	}
	return &b.fresh
}

// peekPacked returns a temporary copy of a packed job, or nil.
func (b *Backlog[J]) peekPacked(seq int64) *Entry[J] {
	if p, ok := b.fifoOf(seq).packed.find(seq); ok {
		return b.unpack(p)
	}
	return nil
}

func (b *Backlog[J]) unpack(p packedJob) *Entry[J] {
	j := b.newJob()
	e := j.entry()
	e.Meta = p.Meta
	e.idHash = p.idHash
	e.job = j
	e.location = inPacked
	return e
}
