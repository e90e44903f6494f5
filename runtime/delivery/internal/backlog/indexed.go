package backlog

import (
	"math"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
)

// indexed is the part of a Backlog that holds the jobs with options, and those that were stored or
// loaded with a time or are Postponed. The index has all of them; only those in memory have an Entry too.
type indexed[J any] struct {
	index    *schedule.Index
	limits   schedule.Limits
	resident map[schedule.ID]*Entry[J]
	// overdrawn are the jobs that were wanted for their turn although memory had no room, latest last.
	overdrawn []*Entry[J]

	indexFetching int  // residents that are Fetching
	expireRetries bool // see ExpireRetries

	started int64         // the wall time at time 0
	now     time.Duration // of the latest Release or SetClock

	// The turns since the latest UnloadIdle, and since the latest choice of payloads to read ahead.
	recentTurns, turnsUnforeseen int
}

// maxLookahead is the most jobs with options that are read ahead of their turn.
const maxLookahead = 2 * ReadBatch

// SetLimits changes the limits of keys.
func (b *Backlog[J]) SetLimits(limits schedule.Limits) {
	b.limits = limits
	b.index.SetLimits(limits)
}

// ExpireRetries says whether a job that enters after a counted attempt keeps its expiry.
func (b *Backlog[J]) ExpireRetries(on bool) { b.expireRetries = on }

// SetClock tells the wall time at time 0. The times of jobs with options follow the wall clock.
func (b *Backlog[J]) SetClock(started time.Time, now time.Duration) {
	step := time.Duration(started.UnixNano() - b.started)
	b.started = started.UnixNano()
	b.now = now
	if step < -time.Second {
		b.index.Rewind()
	}
	for _, e := range b.resident {
		if e.scheduled {
			e.due -= step
		}
	}
}

// SetNotBefore gives a job its earliest start before Add or Restore. It ignores the zero time.
func (b *Backlog[J]) SetNotBefore(j J, notBefore time.Time) {
	e := j.entry()
	if at := UnixNano(notBefore); needsIndex(&e.Meta, at, b.wall(b.now)) && at != 0 {
		e.timed, e.due = true, time.Duration(at-b.started)
	}
}

func needsIndex(m *Meta, notBefore, now int64) bool { return m.HasOptions() || notBefore > now }

// Occupy counts a job that is not Queued against its key's limit, as if it had been removed.
func (b *Backlog[J]) Occupy(j J) {
	e := j.entry()
	e.state |= occupying
	b.index.Occupy(e.Key)
	b.index.OccupyName(e.Guards.Name)
}

// Vacate ends the effect of Remove, Discard, Take or Occupy on the job's key and name.
func (b *Backlog[J]) Vacate(j J) {
	e := j.entry()
	if e.state.clear(occupying) {
		b.index.Vacate(e.Key)
		b.index.VacateName(e.Guards.Name)
	}
	if e.state.clear(discarded) {
		b.EndRemoval(e.Key)
	}
}

// AddDeadLetter records a dead letter, which may block its key or be superseded.
func (b *Backlog[J]) AddDeadLetter(d schedule.DeadLetter) { b.index.AddDeadLetter(d) }

// RemoveDeadLetter forgets a dead letter, if it is known.
func (b *Backlog[J]) RemoveDeadLetter(seq int64) { b.index.RemoveDeadLetter(seq) }

// HasHigh reports whether a job of high priority may be runnable.
func (b *Backlog[J]) HasHigh() bool { return b.index.HasHigh() }

// Resident counts the jobs of the index that are not packed.
func (b *Backlog[J]) Resident() int { return len(b.resident) }

// Wanted reports whether a job waits for NextRead.
func (b *Backlog[J]) Wanted() bool { return b.wanted.Len() > 0 }

// Expired returns some jobs that are Superseded or whose time to start has passed, for the caller to remove. Packed ones are
// queued for a read, at most maxBytes at a time, and are returned when that has supplied their id.
func (b *Backlog[J]) Expired(maxBytes int64) (jobs []J) {
	if b.index.Empty() || b.indexFetching > 0 {
		return nil
	}
	for id := range b.index.Expired {
		if e := b.resident[id]; e != nil && e.Body.MessageID != "" {
			jobs = append(jobs, e.job)
		} else {
			maxBytes -= int64(b.wantIndexed(id).Size)
		}
		if len(jobs) == maxLookahead || b.indexFetching == ReadBatch || maxBytes <= 0 {
			break
		}
	}
	return jobs
}

// PrefetchIndexed queues jobs with options for a payload read: the next one if a worker waits for it,
// and up to maxBytes of those that are likely to follow. It looks further ahead the faster jobs go.
func (b *Backlog[J]) PrefetchIndexed(demand int, maxBytes int64) {
	if b.index.Runnable() == 0 {
		return
	}
	fetching := b.indexFetching
	if demand > 0 {
		if id, _ := b.nextTurn(); id != 0 {
			if b.yieldsToUnread(id) {
				return
			}
			e := b.wantIndexed(id)
			if maxBytes -= int64(e.Size); maxBytes < 0 && e.Fetching() {
				b.overdrawn = append(slices.DeleteFunc(b.overdrawn, func(other *Entry[J]) bool { return other == e }), e)
			}
		}
	}
	lookahead := min(demand+2*b.recentTurns, maxLookahead)
	nextIsRead := b.indexFetching > 0
	due := b.turnsUnforeseen > lookahead/2 && len(b.resident) < b.index.Len()
	if fetching > 0 || !nextIsRead && !due {
		return
	}
	b.turnsUnforeseen = 0
	b.index.Upcoming(lookahead, func(id schedule.ID) bool {
		if e := b.resident[id]; e != nil && (e.Loaded() || e.Fetching()) {
			return true
		}
		if maxBytes -= int64(b.index.Job(id).Size); maxBytes >= 0 {
			b.wantIndexed(id)
		}
		return maxBytes >= 0
	})
}

// yieldsToUnread reports whether a retry has the turn only because an untried job is not read yet. A
// full memory admits one payload at a time, so the retries would otherwise take every read.
func (b *Backlog[J]) yieldsToUnread(id schedule.ID) bool {
	if b.yield == 0 || b.wanted.Len() == 0 {
		return false
	}
	plainRetry := b.index.Job(id).Tried && !b.index.Ranked(id)
	next := b.wanted.Peek()
	return plainRetry && !next.tried() && !next.Indexed()
}

// UnloadIdle calls unload for each job of the index that its previous call found in memory too. unload
// must drop the payload. A job that has never left the backlog is packed, and of no further use.
func (b *Backlog[J]) UnloadIdle(unload func(j J, packed bool)) {
	b.recentTurns = 0
	for _, e := range b.resident {
		switch {
		case e.Fetching() || e == b.sample: // the payload is about to be used
		case e.state&idle == 0:
			e.state |= idle
		default:
			b.evict(e, unload)
		}
	}
}

// UnloadOvertaken calls unload, as UnloadIdle does, for each job that was read beyond the memory for a turn
// that another job has taken since. While no job can start, the turn can change without end.
func (b *Backlog[J]) UnloadOvertaken(unload func(j J, packed bool)) {
	if len(b.overdrawn) == 0 {
		return
	}
	latest := b.overdrawn[len(b.overdrawn)-1]
	b.overdrawn = slices.DeleteFunc(b.overdrawn, func(e *Entry[J]) bool {
		if b.resident[e.id] != e {
			return true
		}
		if e == latest || e.Fetching() || e == b.sample {
			return false
		}
		b.evict(e, unload)
		return true
	})
}

func (b *Backlog[J]) evict(e *Entry[J], unload func(j J, packed bool)) {
	packed := e.state&handedOut == 0
	if packed {
		delete(b.resident, e.id)
		e.location = outside
		e.id = 0
	}
	unload(e.job, packed)
}

func (b *Backlog[J]) wall(at time.Duration) int64 { return b.started + int64(at) }

func (b *Backlog[J]) expired(e *Entry[J]) bool { return e.Expires != 0 && e.Expires <= b.wall(b.now) }

func (b *Backlog[J]) advanceIndex() {
	unschedule := func(id schedule.ID) {
		if e := b.resident[id]; e != nil {
			e.scheduled = false
		}
	}
	b.index.Expire(b.wall(b.now), unschedule)
	b.index.Advance(b.wall(b.now), unschedule)
}

func (b *Backlog[J]) indexDeadline() time.Duration {
	at := min(b.index.NextDeadline(), b.index.NextExpiry())
	if at == math.MaxInt64 {
		return math.MaxInt64
	}
	return time.Duration(at - b.started)
}

func (b *Backlog[J]) indexJob(e *Entry[J]) schedule.Job {
	j := e.indexJob(e.Body.MessageID)
	j.Tried = e.tried()
	j.Postponed = e.Postponed
	if e.timed {
		j.NotBefore = b.wall(e.due)
	}
	return j
}

func (m *Meta) indexJob(messageID string) schedule.Job {
	return schedule.Job{
		Seq: m.Seq, Size: m.Size, Attempts: m.Attempts, Uncounted: m.Uncounted, Reloaded: m.Reloaded, Retrying: m.Retrying,
		Priority: m.Priority, Key: m.Key, Place: m.Place, Expires: m.Expires, Wait: m.Wait, Guards: m.Guards, Type: m.Type, IDHash: hashID(messageID),
		Role: m.Role,
	}
}

func metaOfIndexed(j schedule.Job) Meta {
	return Meta{
		Seq: j.Seq, Size: j.Size, Attempts: j.Attempts, Uncounted: j.Uncounted, Reloaded: j.Reloaded, Retrying: j.Retrying,
		Priority: j.Priority, Key: j.Key, Place: j.Place, Expires: j.Expires, Wait: j.Wait, Guards: j.Guards, Type: j.Type, Role: j.Role,
	}
}

func (b *Backlog[J]) enterIndex(e *Entry[J]) {
	e.id = b.index.Add(b.indexJob(e), b.wall(b.now))
	e.location = inIndex
	e.scheduled = e.timed && e.due > b.now
	b.resident[e.id] = e
	b.Vacate(e.job)
}

func (b *Backlog[J]) leaveIndex(e *Entry[J]) {
	if e.Fetching() {
		b.unlink(e)
		b.indexFetching--
	}
	b.index.Remove(e.id)
	delete(b.resident, e.id)
	e.id = 0
	e.location = outside
	e.scheduled = false
	e.state |= occupying | handedOut
}

// peekIndexed returns the entry of a job of the index, or a temporary copy if it is packed.
func (b *Backlog[J]) peekIndexed(id schedule.ID) *Entry[J] {
	if e := b.resident[id]; e != nil {
		return e
	}
	j := b.index.Job(id)
	e := b.unpack(packedJob{metaOfIndexed(j), j.IDHash})
	if j.Tried {
		e.state = packedRetry
		e.failures = 1
		e.Postponed = j.Postponed
	}
	if e.id = id; j.NotBefore != 0 {
		e.timed, e.due = true, time.Duration(j.NotBefore-b.started)
		e.scheduled = b.index.Scheduled(id)
	}
	return e
}

// wantIndexed unpacks a job of the index, and queues it for a read unless its payload is in memory.
func (b *Backlog[J]) wantIndexed(id schedule.ID) *Entry[J] {
	e := b.peekIndexed(id)
	if !e.Loaded() && !e.Fetching() {
		b.resident[id] = e
		b.indexFetching++
		e.urgent = true
		b.push(inWanted, e)
	}
	return e
}
