// Package sourcejobs counts the jobs that each JobSource has in a queue.
//
// The counts follow the queue's loads and writes, and a job's id names its source. So nothing more
// is stored, and the jobs of earlier releases and of imports count too. Every update may be repeated,
// like the write that causes it.
package sourcejobs

import (
	"strings"
	"sync"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Counts are the jobs of one source.
type Counts struct {
	Unfinished, DeadLetters int
	// Keyed and Timed are the unfinished jobs that a key or a time can hold back. A job is timed from
	// its first delay or failure on.
	Keyed, Timed int
	// Incomplete says that some dead letters have not been read yet.
	Incomplete bool
}

// Tally counts from one load of a queue on. It is safe for concurrent use.
type Tally struct {
	// IsSource, if set, reports whether the flow has a source of that name now.
	IsSource func(name string) bool

	mu      sync.Mutex
	sources map[string]*jobs
	// A load does not return dead letters. Those above listedUpTo and up to loadedUpTo are still to be
	// listed, and changed has the ones among them that a page under way may show wrongly.
	listedUpTo, loadedUpTo int64
	changed                sequences
}

type jobs struct{ unfinished, dead, keyed, timed sequences }

// maxUnknown bounds the names that are counted in case they become sources. A submitter's ids may
// merely look like those of a source.
const maxUnknown = 256

// sourceOf returns the source in an id of the form <source>|<broker's id>|<hash>, or "".
func sourceOf(id string) string {
	const hashDigits = 24
	id = strings.TrimRight(id, "+") // a source appends it to an id that is taken
	end := len(id) - hashDigits - 1
	if end < 0 || id[end] != '|' {
		return ""
	}
	if name, _, found := strings.Cut(id[:end], "|"); found {
		return name
	}
	return ""
}

// update calls change with the jobs of ref's source, if it has one.
func (t *Tally) update(ref queue.JobRef, change func(j *jobs, seq int64)) {
	name := sourceOf(ref.MessageID)
	if name == "" {
		return
	}
	j := t.sources[name]
	if j == nil {
		if len(t.sources) >= maxUnknown && (t.IsSource == nil || !t.IsSource(name)) {
			return
		}
		if t.sources == nil {
			t.sources = map[string]*jobs{}
		}
		j = &jobs{}
		t.sources[strings.Clone(name)] = j
	}
	change(j, ref.StoreSeq)
	if j.unfinished.count+j.dead.count == 0 {
		delete(t.sources, name)
	}
}

func (t *Tally) add(ref queue.JobRef, schedule *protocol.Schedule, failed bool) {
	t.update(ref, func(j *jobs, seq int64) {
		j.dead.remove(seq)
		j.unfinished.add(seq)
		if schedule != nil && schedule.Key != "" {
			j.keyed.add(seq)
		}
		if failed || schedule != nil && !schedule.NotBefore.IsZero() {
			j.timed.add(seq)
		}
	})
}

func (j *jobs) delay(seq int64) {
	if j.unfinished.has(seq) {
		j.timed.add(seq)
	}
}

func (j *jobs) deadLetter(seq int64) {
	if j.unfinished.has(seq) {
		j.finish(seq)
		j.dead.add(seq)
	}
}

func (j *jobs) finish(seq int64) {
	j.unfinished.remove(seq)
	j.keyed.remove(seq)
	j.timed.remove(seq)
}

func (j *jobs) settle(seq int64) {
	j.finish(seq)
	j.dead.remove(seq)
}

// Add counts a job that was loaded.
func (t *Tally) Add(row queue.Row) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.add(row.JobRef, &row.Schedule, row.Attempts > 0)
}

// Loaded ends the load.
func (t *Tally) Loaded(state queue.State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if state.DeadLetters > 0 {
		t.loadedUpTo = state.Cursor
	}
}

// Applied follows a batch that the queue has written.
func (t *Tally) Applied(batch *queue.Batch, result queue.Result) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i, stored := range result.Stores[:min(len(result.Stores), len(batch.Stores))] {
		if stored.Verdict == protocol.StoredNew || stored.Verdict == protocol.AlreadyStored {
			request := &batch.Stores[i]
			t.add(queue.JobRef{MessageID: request.Job.MessageID, StoreSeq: stored.StoreSeq}, request.Schedule, false)
		}
	}
	for _, attempt := range batch.Attempts {
		t.update(attempt.JobRef, (*jobs).delay)
	}
	for _, later := range batch.Reschedules {
		t.update(later.JobRef, (*jobs).delay)
	}
	for _, letter := range batch.DeadLetters {
		t.update(letter.JobRef, (*jobs).deadLetter)
	}
	for _, ref := range batch.Confirms {
		t.update(ref, (*jobs).settle)
		t.leftDeadLetters(ref.StoreSeq)
	}
	for _, cancel := range batch.Cancels {
		if cancel.DeadLetter {
			t.update(cancel.JobRef, func(j *jobs, seq int64) { j.dead.remove(seq) })
			t.leftDeadLetters(cancel.StoreSeq)
		} else if cancel.Final {
			t.update(cancel.JobRef, (*jobs).finish)
		}
	}
}

// Redriven follows a redrive, unless a late confirmation has settled the job since.
func (t *Tally) Redriven(row queue.Row) {
	t.mu.Lock()
	defer t.mu.Unlock()
	j, seq := t.sources[sourceOf(row.MessageID)], row.StoreSeq
	if j != nil && j.dead.has(seq) || t.unlisted(seq) && !t.changed.has(seq) {
		t.add(row.JobRef, &row.Schedule, false)
		t.leftDeadLetters(seq)
	}
}

// Dropped follows a drop.
func (t *Tally) Dropped(ref queue.JobRef) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.update(ref, func(j *jobs, seq int64) { j.dead.remove(seq) })
	t.leftDeadLetters(ref.StoreSeq)
}

// leftDeadLetters keeps a page that is under way from counting a job as a dead letter.
func (t *Tally) leftDeadLetters(seq int64) {
	if t.unlisted(seq) {
		t.changed.add(seq)
	}
}

func (t *Tally) unlisted(seq int64) bool { return t.listedUpTo < seq && seq <= t.loadedUpTo }

// ReadDeadLetters counts the dead letters from before the load. list returns a page of those above
// a sequence, and none at the end. After an error, the next call continues.
func (t *Tally) ReadDeadLetters(list func(after int64) ([]queue.DeadLetter, error)) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for t.listedUpTo < t.loadedUpTo {
		after := t.listedUpTo
		t.mu.Unlock() // writes go on meanwhile
		page, err := list(after)
		t.mu.Lock()
		if err != nil {
			return err
		}
		if len(page) == 0 {
			t.listedUpTo = t.loadedUpTo
		}
		for _, letter := range page {
			unlisted := t.unlisted(letter.StoreSeq)
			t.listedUpTo = max(t.listedUpTo, letter.StoreSeq)
			if unlisted && !t.changed.has(letter.StoreSeq) {
				t.update(letter.JobRef, func(j *jobs, seq int64) {
					j.finish(seq)
					j.dead.add(seq)
				})
			}
		}
	}
	t.changed = sequences{}
	return nil
}

// Of returns the counts of a source.
func (t *Tally) Of(source string) Counts {
	t.mu.Lock()
	defer t.mu.Unlock()
	counts := Counts{Incomplete: t.listedUpTo < t.loadedUpTo}
	if j := t.sources[source]; j != nil {
		counts.Unfinished, counts.DeadLetters = j.unfinished.count, j.dead.count
		counts.Keyed, counts.Timed = j.keyed.count, j.timed.count
	}
	return counts
}
