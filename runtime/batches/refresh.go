package batches

import (
	"maps"
	"slices"

	"github.com/workpulling/workpulling/runtime/queue"
)

// change is what recent writes may have done to the job with an id.
type change struct {
	// sequence and outcome say how a job has ended, in case the queue forgets it before the next step.
	sequence int64
	outcome  string
	// redriven is needed because the job may have ended again by then.
	redriven bool
	// failures counts the attempts that have failed, and deadLettered says that no retry follows.
	failures     int64
	deadLettered bool
}

// maxChanges bounds the memory of the changes. Beyond it, all batches are checked instead.
const maxChanges = 100_000

// Applied notes a write, whatever its error. It does not block.
func (t *Tracker) Applied(write *queue.Batch, err error) {
	for _, moved := range write.Reschedules {
		t.checkIfStep(moved.MessageID)
	}
	for _, cancel := range write.Cancels {
		t.checkIfStep(cancel.MessageID)
	}
	for _, ref := range write.Confirms {
		t.checkIfStep(ref.MessageID)
	}
	if t.watched.Load() == 0 {
		return
	}
	// Only the history shows a failure in a pause. A write that is repeated must not count twice.
	for i := range write.History {
		if a := &write.History[i]; err == nil && Failed(a.Attempt) {
			t.note(a.JobRef, change{failures: 1}, nil)
		}
	}
	for _, letter := range write.DeadLetters {
		t.note(letter.JobRef, change{deadLettered: true}, err)
	}
	for _, ref := range write.Confirms {
		t.note(ref, change{outcome: queue.StatusConfirmed}, err)
	}
	for _, cancel := range write.Cancels {
		if cancel.Final {
			t.note(cancel.JobRef, change{outcome: queue.StatusCancelled}, err)
		}
	}
}

// Redriven notes the redrive of a dead letter, whatever its error.
func (t *Tracker) Redriven(ref queue.JobRef, err error) {
	t.note(ref, change{redriven: err == nil}, err)
}

// Dropped notes the drop of a dead letter, whatever its error.
func (t *Tracker) Dropped(ref queue.JobRef, err error) {
	t.checkIfStep(ref.MessageID)
	t.note(ref, change{outcome: queue.StatusDropped}, err)
}

func (t *Tracker) note(ref queue.JobRef, c change, err error) {
	if ref.StoreSeq > t.watched.Load() {
		return
	}
	if err != nil { // the write may not have happened
		c.outcome = ""
	}
	c.sequence = ref.StoreSeq
	t.mu.Lock()
	defer t.mu.Unlock()
	t.merge(ref.MessageID, c)
}

// merge needs t.mu.
func (t *Tracker) merge(id string, c change) {
	if len(t.changes) >= maxChanges {
		t.changes = map[string]change{}
		t.CheckAll()
	}
	known := t.changes[id]
	c.redriven = c.redriven || known.redriven
	c.failures, c.deadLettered = c.failures+known.failures, c.deadLettered || known.deadLettered
	if known.outcome != "" && known.sequence >= c.sequence {
		c.sequence, c.outcome = known.sequence, known.outcome // only the first outcome settles a job
	}
	t.changes[id] = c
	signal(t.changed)
}

// watch makes the tracker note the writes to a job. It must precede the read of the job's state.
func (t *Tracker) watch(sequence int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.watched.Store(max(t.watched.Load(), sequence))
}

// apply refreshes the members that have changed.
func (x *transaction) apply(changes map[string]change) {
	ids := slices.Sorted(maps.Keys(changes))
	x.prefetchJobs(ids)
	var members []membership
	for _, id := range ids {
		if m := x.locate(id); m.Member != nil && m.State != queue.StatusConfirmed {
			members = append(members, m)
		}
	}
	x.countFailures(members, changes)
	x.refresh(members, changes)
}

// refresh copies the states of members from the queue.
func (x *transaction) refresh(members []membership, changes map[string]change) {
	jobs := describeJobs(x, members, func(m membership) int64 { return m.Sequence })
	if x.err != nil {
		return
	}
	for i, m := range members {
		c := changes[m.ID]
		if c.redriven && m.State == queue.StatusDeadLettered {
			m.batch.restart(x.now)
		}
		if jobs[i].MessageID == m.ID {
			m.batch.setState(m.Member, jobs[i].Status, x.now)
		} else {
			x.refreshForgotten(m, c)
		}
	}
}

// refreshForgotten finds out what became of a member whose sequence the queue no longer has.
func (x *transaction) refreshForgotten(m membership, c change) {
	if c.outcome != "" && c.sequence == m.Sequence && canRun(m.State) {
		m.batch.setState(m.Member, c.outcome, x.now)
	}
	if !canRun(m.State) {
		return
	}
	if job, ok := x.inspect(m.ID); ok && job.StoreSeq > m.Sequence {
		x.assign(m, job.StoreSeq, job.Submitter)
		m.batch.setState(m.Member, job.Status, x.now)
		x.note(job.JobRef, change{}, nil) // it was not watched yet when it was read
		return
	}
	if x.err != nil {
		return
	}
	state := StatusUnknown
	switch result, ok, err := x.options.Queue.ReadResult(x.ctx, m.ID); {
	case err != nil:
		x.err = err
	case ok && result.StoreSeq >= m.Sequence:
		m.Sequence, state = result.StoreSeq, queue.StatusConfirmed
	case c.outcome != "" && c.sequence > m.Sequence:
		m.Sequence, state = c.sequence, c.outcome
	}
	m.batch.setState(m.Member, state, x.now)
}

// describeJobs reads the job that each item names. It returns nothing after an error.
func describeJobs[T any](x *transaction, items []T, sequenceOf func(T) int64) (jobs []queue.JobInfo) {
	if len(items) == 0 || x.err != nil {
		return nil
	}
	sequences := make([]int64, len(items))
	for i, item := range items {
		sequences[i] = sequenceOf(item)
	}
	jobs, x.err = x.options.Queue.DescribeJobs(x.ctx, sequences)
	return jobs
}

func (x *transaction) inspect(id string) (job queue.JobDetails, ok bool) {
	if x.err == nil {
		job, ok, x.err = x.options.Queue.Inspect(x.ctx, id)
	}
	return job, ok
}
