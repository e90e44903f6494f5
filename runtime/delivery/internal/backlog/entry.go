package backlog

import (
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/schedule"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Job is the caller's job type: a pointer to a struct that embeds Entry.
type Job[J any] interface {
	comparable
	entry() *Entry[J]
	// Failures returns how often the job itself has failed, 0 for an untried job. The backlog asks
	// each time the job enters.
	Failures() int
}

// Entry is the backlog's part of a job. The exported fields must not change while it is Queued.
type Entry[J any] struct {
	Meta
	// Body has no Payload while that is not in memory. It has no MessageID from the time that the job
	// is unpacked until Find or Identify supplies it.
	Body protocol.Job

	job      J
	due      time.Duration // while delayed
	index    int64         // position in the container that location names
	failures int32
	idHash   uint16 // stands in for a missing MessageID
	location location
	urgent   bool // its payload is read before any other
	// Postponed is set if the job's handler has delayed it, and no try has failed since. The index keeps
	// such jobs, in the order of their due times.
	Postponed bool

	id        schedule.ID // while it is in the index
	timed     bool        // it has a NotBefore in the index, which is due
	scheduled bool        // it is in the index, and not due
	state     entryState
}

// entryState is a set of flags.
type entryState uint8

const (
	occupying   entryState = 1 << iota // it is outside, and counts against its key's limit
	taken                              // it left with Take
	discarded                          // it left with Discard
	handedOut                          // the caller has had it, and may keep state in it
	idle                               // the latest UnloadIdle found it in memory
	packedRetry                        // see PackRetry
	acquired                           // see Acquire
)

func (s *entryState) clear(flag entryState) (was bool) {
	was = *s&flag != 0
	*s &^= flag
	return was
}

// location names the container that holds an entry.
type location uint8

const (
	outside location = iota
	inRing
	inPacked // the entry is a temporary copy of a packed job
	inReturned
	inRetries
	inWanted
	inReading
	inDelayed
	inIndex // an entry of the index is in inWanted or inReading while its payload is read
)

func (e *Entry[J]) entry() *Entry[J] { return e }

// Ref identifies the job in the queue.
func (e *Entry[J]) Ref() queue.JobRef {
	return queue.JobRef{MessageID: e.Body.MessageID, StoreSeq: e.Seq}
}

// Loaded reports whether the payload is in memory.
func (e *Entry[J]) Loaded() bool { return e.Body.Payload != nil }

// Unload drops from memory what a read of the job brings back. The job must not be Queued.
func (e *Entry[J]) Unload() { e.Body = protocol.Job{MessageID: e.Body.MessageID} }

// Queued reports whether the job is in a backlog.
func (e *Entry[J]) Queued() bool { return e.location != outside }

// Packed reports whether this is a temporary copy of a packed job. It becomes the job itself when
// it is passed to Remove.
func (e *Entry[J]) Packed() bool { return e.location == inPacked }

// Fetching reports whether the job waits for its payload to be read.
func (e *Entry[J]) Fetching() bool { return e.location == inWanted || e.location == inReading }

// Delayed reports whether the job waits for its Due time.
func (e *Entry[J]) Delayed() bool { return e.location == inDelayed || e.scheduled }

// Due returns when the job's latest delay ends.
func (e *Entry[J]) Due() time.Duration { return e.due }

// Timed reports whether the job's wait counts from Due, and not from when it was stored.
func (e *Entry[J]) Timed() bool { return e.timed }

// Indexed reports whether the job is Queued among the jobs with options.
func (e *Entry[J]) Indexed() bool { return e.id != 0 }

func (e *Entry[J]) belongsInIndex() bool { return e.timed || e.Postponed || e.HasOptions() }

func (e *Entry[J]) tried() bool { return e.failures > 0 || e.Postponed }

// owner returns the job of an entry, or the zero value for nil.
func (e *Entry[J]) owner() (j J) {
	if e != nil {
		j = e.job
	}
	return j
}
