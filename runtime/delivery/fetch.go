package delivery

import (
	"errors"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/runtime/delivery/internal/backlog"
	"github.com/workpulling/workpulling/runtime/delivery/internal/container"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// fetcher reads back the payloads that are not in memory: for backlog jobs whose turn is near, and
// for bound jobs that must be sent again. One read is in flight at a time.
type fetcher struct {
	*env
	jobs     *jobTable
	writes   *writeBatcher
	members  *memberList
	bindings *bindingSet

	op      OpID
	reading []*job               // in the read in flight
	bytes   int64                // of their payloads
	resends container.Heap[*job] // bound jobs that wait for a read
	size    sizeLimit
	tries   int
	err     error
	retryAt *timer
	// missing are jobs that the store did not return. Either another writer settled them and this
	// Controller is fenced, or a row is lost. The next write tells which.
	missing []*job
}

// fetchBytes bounds the payload of one ReadJobs; one job always fits.
const fetchBytes = 4 << 20

// overdraftShare is the part of the memory budget by which the next jobs with options may exceed it.
// Otherwise they would be read one by one while jobs that are far from their turn fill it.
const overdraftShare = 16

func newFetcher(e *env, jobs *jobTable, writes *writeBatcher, members *memberList, bindings *bindingSet) *fetcher {
	return &fetcher{
		env: e, jobs: jobs, writes: writes, members: members, bindings: bindings, retryAt: newDeadline(),
		resends: container.NewHeap(
			func(a, b *job) bool { return a.Seq < b.Seq },
			func(j *job, i int) { j.resendIndex = int32(i) + 1 }),
	}
}

// beginSession forgets the read of an earlier session.
func (f *fetcher) beginSession() {
	f.op = 0
	f.bytes = 0
	f.reading = nil
	f.missing = nil
}

func (f *fetcher) retryNow(now Now) { f.timers.expedite(f.retryAt, now) }

// freeMemory returns how much of the payload budget is left once the read in flight has arrived.
func (f *fetcher) freeMemory() int64 { return f.cfg.MemoryBytes - f.jobs.memory - f.bytes }

// prefetch starts the next read if one is needed. Ready jobs are dispatched meanwhile.
func (f *fetcher) prefetch(workers, demand int) {
	if n := f.jobs.backlog.Counts(); n.Ready == n.Runnable && f.resends.Len() == 0 && !f.jobs.backlog.Wanted() {
		return
	}
	if workers > 0 {
		f.jobs.backlog.Prefetch(demand, f.freeMemory() > 0)
		f.jobs.backlog.PrefetchIndexed(demand, f.freeMemory()+f.cfg.MemoryBytes/overdraftShare)
		f.jobs.backlog.UnloadOvertaken(f.jobs.evict)
		if f.op == 0 {
			f.jobs.backlog.PrefetchUntried()
		}
	}
	if f.op != 0 || f.retryAt.armed() {
		return
	}
	limit := f.size.within(operationSize{rows: backlog.ReadBatch, bytes: fetchBytes})
	for len(f.reading) < limit.rows && f.addRead(demand, int64(limit.bytes)) {
	}
	if len(f.reading) == 0 {
		return
	}
	seqs := make([]int64, len(f.reading))
	for i, j := range f.reading {
		seqs[i] = j.Seq
	}
	f.size.started(f.now, operationSize{rows: len(seqs), bytes: int(f.bytes)})
	f.op = f.nextOp()
	f.emit(ReadJobs{Op: f.op, Seqs: seqs})
}

// addRead adds one job to the next read, if there is room for it in memory or it is needed now. So
// the memory does not fill up even if many jobs come back at once, as when many workers are lost.
func (f *fetcher) addRead(demand int, maxBytes int64) bool {
	j, needed := f.jobs.backlog.NextRead(len(f.reading), demand)
	if f.resends.Len() > 0 {
		j = f.resends.Peek()
		needed = true
	}
	switch {
	case j == nil, !needed && int64(j.Size) > f.freeMemory():
		return false
	case len(f.reading) > 0 && f.bytes+int64(j.Size) > maxBytes:
		return false
	case !f.mayOverdraw(j):
		return false
	case j.resend:
		f.resends.Pop()
	default:
		f.jobs.backlog.StartRead()
	}
	f.reading = append(f.reading, j)
	f.bytes += int64(j.Size)
	return true
}

// answered takes the result of a read. If one job's stored bytes are damaged, it returns that job
// for the caller to end, and reads the others again.
func (f *fetcher) answered(now Now, ev JobsRead) (*job, *queue.DamagedError) {
	if !f.finishOp(&f.op, ev.Op) {
		return nil, nil
	}
	f.size.finished(now, ev.Err)
	reading := f.reading
	f.reading = nil
	f.bytes = 0
	if ev.Err == nil && !ev.answers(len(reading)) {
		ev.Err = fmt.Errorf("%d jobs read, %d asked for", len(ev.Jobs), len(reading))
	}
	if damaged, ok := errors.AsType[*queue.DamagedError](ev.Err); ok {
		if i := slices.IndexFunc(reading, func(j *job) bool { return j.Seq == damaged.StoreSeq }); i >= 0 {
			f.readAgain(reading)
			return reading[i], damaged
		}
	}
	if f.err = ev.Err; f.err != nil {
		f.readLater(now, reading)
	} else {
		f.tries = 0
		for i, body := range ev.Jobs {
			f.jobRead(reading[i], body)
		}
		f.readAgain(reading[len(ev.Jobs):])
	}
	return nil, nil
}

// answers reports whether the event can be the result of a read of so many jobs. Large checkpoints end one early.
func (ev JobsRead) answers(asked int) bool { return len(ev.Jobs) > 0 && len(ev.Jobs) <= asked }

func (f *fetcher) jobRead(j *job, body protocol.Job) {
	id := j.Body.MessageID
	switch {
	case !j.Fetching() && !j.resend: // settled meanwhile
	case body.MessageID == "" || len(body.Payload) == 0 || id != "" && body.MessageID != id:
		f.missing = append(f.missing, j)
		if id == "" {
			f.members.forceWrite()
		} else {
			f.writes.queueCounters(j)
		}
	case j.Fetching():
		j.redriven = false
		f.jobs.fill(j, body)
	default:
		f.cancelResend(j) // it may have been requested again during the read
		f.bindings.frame(j, body)
	}
}

// readLater is readAgain after a back-off.
func (f *fetcher) readLater(now Now, jobs []*job) {
	f.tries++
	f.timers.set(f.retryAt, now+f.queueBackoff(f.tries))
	f.readAgain(jobs)
}

// readAgain queues jobs whose payloads were not read, except those that no longer need it.
func (f *fetcher) readAgain(jobs []*job) {
	for _, j := range jobs {
		if j.resend && j.resendIndex == 0 {
			f.resends.Push(j)
		}
		f.jobs.backlog.RetryRead(j)
	}
}

// needsWrite reports whether jobs are missing, so that the next write must call verified or unverified.
func (f *fetcher) needsWrite() bool { return len(f.missing) > 0 }

// verified handles the missing jobs after a write has proven that nobody else owns the queue.
func (f *fetcher) verified() {
	for _, j := range f.missing {
		switch {
		case !f.jobs.live(j) || !j.Fetching() && !j.resend: // the payload is no longer needed
		case j.redriven:
			f.dropRedriven(j)
		default:
			f.fail(StageProtocol, fmt.Errorf("%w: stored job %d is not readable", queue.ErrConflict, j.Seq))
			return
		}
	}
	f.missing = nil
}

// unverified reads the missing jobs again later, because the write that should explain them failed.
func (f *fetcher) unverified(now Now) {
	f.readLater(now, f.missing)
	f.missing = nil
}

// dropRedriven forgets a redriven job that a claim ended before the Redriven event arrived. If a
// worker runs it anyway, it stays bound; that worker's settlement changes nothing.
func (f *fetcher) dropRedriven(j *job) {
	f.jobs.deadLetters++
	if j.place == bound {
		f.cancelResend(j)
		j.redriven = false
		return
	}
	f.jobs.backlog.Remove(j)
	f.jobs.forget(j)
}

// resend repeats what a worker misses between two sequences: each unsettled job that it has not
// started (G-071), and that the settled ones were taken over. Only a start reported on this stream
// counts, because the worker may have been with another controller and forgotten the binding.
func (f *fetcher) resend(b *binding, from, to int64) {
	for seq := max(from, b.startedHere+1, b.slots.First()); seq <= min(to, b.current); seq++ {
		switch j := b.slots.At(seq); {
		case j == nil:
			f.bindings.tellTaken(b, seq)
		case j.place != bound, seq <= b.reported.ReceivedSeq: // settled, or the worker has it
		case j.Loaded():
			f.bindings.frame(j, j.Body)
		case !j.resend:
			j.resend = true
			f.resends.Push(j)
		}
	}
}

// cancelResend forgets that a resend waits for the job's payload.
func (f *fetcher) cancelResend(j *job) {
	if j.resendIndex > 0 {
		f.resends.Remove(int(j.resendIndex) - 1)
	}
	j.resend = false
}
