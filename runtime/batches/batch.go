package batches

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// MaxNameBytes bounds the name of a batch, so that its id fits protocol.MaxIDBytes.
const MaxNameBytes = 200

// Separator stands between the owner and the name in an id. Neither contains it.
const Separator = "|"

// CheckName returns an error that wraps protocol.ErrInvalid unless a batch can have the name.
func CheckName(name string) error {
	if len(name) > MaxNameBytes || strings.Contains(name, Separator) {
		return fmt.Errorf("%w: the name of a batch can have at most %d bytes, and no %s", protocol.ErrInvalid, MaxNameBytes, Separator)
	}
	return protocol.CheckID("the name of a batch", name)
}

// ID returns the id of an owner's batch.
func ID(owner, name string) string {
	if len(owner)+len(Separator)+len(name) > protocol.MaxIDBytes {
		sum := sha256.Sum256([]byte(owner))
		owner = fmt.Sprintf("%%long:%x", sum[:16])
	}
	return owner + Separator + name
}

// The states of a batch.
const (
	StateOpen     = "open"
	StateClosed   = "closed"
	StateComplete = "complete"
)

// StatusUnknown is the state of a job that the queue forgot before its outcome was copied.
const StatusUnknown = "unknown"

// Counts count the jobs of a batch by their state.
type Counts struct {
	Stored       int64 `json:"stored"`
	Confirmed    int64 `json:"confirmed"`
	DeadLettered int64 `json:"deadLettered"`
	Dropped      int64 `json:"dropped"`
	Cancelled    int64 `json:"cancelled"`
	Unknown      int64 `json:"unknown,omitzero"`
}

func (c *Counts) of(state string) *int64 {
	switch state {
	case queue.StatusStored:
		return &c.Stored
	case queue.StatusConfirmed:
		return &c.Confirmed
	case queue.StatusDeadLettered:
		return &c.DeadLettered
	case queue.StatusDropped:
		return &c.Dropped
	case queue.StatusCancelled:
		return &c.Cancelled
	}
	return &c.Unknown
}

// canRun reports whether a job in the state runs, or can be redriven.
func canRun(state string) bool {
	return state == queue.StatusStored || state == queue.StatusDeadLettered
}

// Batch is the stored record of a batch.
type Batch struct {
	// Number ascends in the order of creation.
	Number int64  `json:"number"`
	Owner  string `json:"owner"`
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	Counts Counts `json:"counts"`
	Closed bool   `json:"closed,omitzero"`
	// Parent is the id of the job that has submitted the batch, or empty.
	Parent string `json:"parent,omitempty"`
	// IDKey is the secret from which the members of a fan-out get their ids, or empty.
	IDKey string `json:"idKey,omitempty"`
	// Key and Priority are those that all members were given, and otherwise zero. The final step inherits them.
	Key      string            `json:"key,omitempty"`
	Priority protocol.Priority `json:"priority,omitzero"`
	// Step is the final step, whose state is copied only when it has ended. A batch with one takes no new members.
	Step Member `json:"step,omitzero"`
	// ReleasedWithout counts the members that had not succeeded when a person released the step.
	ReleasedWithout int64 `json:"releasedWithout,omitzero"`
	// StepFollows is set if the members have announced a final step.
	StepFollows bool `json:"stepFollows,omitzero"`
	// Listed, unless nil, is how many members the submitter of the final step has sent.
	Listed *int64 `json:"listed,omitzero"`
	// Reclose is set while a batch that was closed is open for redrives or replacements.
	Reclose bool `json:"reclose,omitzero"`
	// Rebuilt is set if the record was damaged. Only a person can then tell whether the members are the right ones.
	Rebuilt bool `json:"rebuilt,omitzero"`
	// HasFiles is set once a member has the name of a file.
	HasFiles bool `json:"hasFiles,omitzero"`
	// Overwrites counts the members that have discarded a result of another batch by reusing its id.
	Overwrites int64 `json:"overwrites,omitzero"`
	// Cancellations counts the requests to cancel the whole batch.
	Cancellations int64     `json:"cancellations,omitzero"`
	CreatedAt     time.Time `json:"createdAt"`
	UpdatedAt     time.Time `json:"updatedAt"`
	CompletedAt   time.Time `json:"completedAt,omitzero"`
	// Sequence is the highest that a member ever had.
	Sequence int64 `json:"sequence"`
	// LastEnded and LastConfirmed are usually the jobs that the queue forgets last.
	LastEnded     queue.JobRef `json:"lastEnded,omitzero"`
	LastConfirmed queue.JobRef `json:"lastConfirmed,omitzero"`
	// Earlier and Recent count the outcomes of the last two periods, for the rate.
	Earlier period `json:"earlier,omitzero"`
	Recent  period `json:"recent,omitzero"`
	// Failures is cleared by a success, and when no job is left to run.
	Failures Failures `json:"failures,omitzero"`
}

// period counts the jobs that have ended since its start. The first outcome after ratePeriod ends it.
type period struct {
	Start time.Time `json:"start"`
	Ended int64     `json:"ended"`
}

const ratePeriod = 30 * time.Second

// ID identifies the batch in its flow.
func (b *Batch) ID() string { return ID(b.Owner, b.Name) }

// State is one of the State constants.
func (b *Batch) State() string {
	switch {
	case !b.CompletedAt.IsZero():
		return StateComplete
	case b.Closed:
		return StateClosed
	}
	return StateOpen
}

// Rate returns how many jobs have lately ended in a second, or 0 if no job is left to run.
func (b *Batch) Rate(now time.Time) float64 {
	elapsed := now.Sub(b.Earlier.Start)
	if b.Counts.Stored <= 0 || elapsed <= 0 {
		return 0
	}
	return float64(b.Earlier.Ended+b.Recent.Ended) / elapsed.Seconds()
}

// setState records a member's state. A new member has none before.
func (b *Batch) setState(m *Member, state string, now time.Time) {
	if m.State == state {
		return
	}
	if state == queue.StatusStored && b.Counts.Stored == 0 { // the idle time must not lower the rate
		b.Earlier, b.Recent = period{Start: now}, period{Start: now}
	}
	if m.State == queue.StatusStored && (state == queue.StatusConfirmed || state == queue.StatusDeadLettered) {
		b.Recent.Ended++
		if now.Sub(b.Recent.Start) >= ratePeriod {
			b.Earlier, b.Recent = b.Recent, period{Start: now}
		}
	}
	if m.State != "" {
		*b.Counts.of(m.State)--
	}
	*b.Counts.of(state)++
	m.State, b.UpdatedAt = state, now
	if !canRun(state) {
		b.LastEnded = m.Ref()
	}
	if state == queue.StatusConfirmed {
		b.LastConfirmed = m.Ref()
	}
	if state == queue.StatusConfirmed || b.Counts.Stored == 0 {
		b.Failures = Failures{}
	}
}

// restart makes a batch complete again later, even if its restarted job has already ended.
func (b *Batch) restart(now time.Time) { b.CompletedAt, b.UpdatedAt = time.Time{}, now }

// holdTime is how long a batch that is open temporarily waits for its client's next redrive or
// replacement, once no job is left to run. Without a limit, a client that dies would leave it open.
const holdTime = 15 * time.Second

func (b *Batch) openTemporarily(now time.Time) {
	b.Closed, b.Reclose, b.UpdatedAt = false, b.Reclose || b.Closed, now
}

// heldUntil returns when a batch closes again by itself, or the zero time.
func (b *Batch) heldUntil() time.Time {
	if !b.Reclose || b.Counts.Stored > 0 {
		return time.Time{}
	}
	return b.UpdatedAt.Add(holdTime)
}

// reclose undoes openTemporarily.
func (b *Batch) reclose() { b.Closed, b.Reclose = b.Closed || b.Reclose, false }

// updateCompletion reports whether the batch has completed just now. awaitsJobs says whether jobs may
// be on their way to it.
func (b *Batch) updateCompletion(now time.Time, awaitsJobs func(*Batch) bool) bool {
	if until := b.heldUntil(); !until.IsZero() && !now.Before(until) {
		b.reclose()
	}
	if !b.Closed || b.Counts.Stored > 0 {
		b.CompletedAt = time.Time{}
		return false
	}
	if !b.CompletedAt.IsZero() || awaitsJobs(b) {
		return false
	}
	b.CompletedAt = now
	return true
}

// Completion is the Reason of a batch's queue.Callback.
type Completion struct {
	Total  int64  `json:"total"`
	Counts Counts `json:"counts"`
}
