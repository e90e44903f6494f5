package backup

import (
	"fmt"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

type jobLine struct {
	Sequence     int64             `json:"sequence"`
	ID           string            `json:"id"`
	State        string            `json:"state"`
	Acknowledged bool              `json:"acknowledged,omitzero"`
	Attempts     int               `json:"attempts,omitzero"`
	Uncounted    int               `json:"uncounted,omitzero"`
	Reason       string            `json:"reason,omitzero"`
	StoredAt     time.Time         `json:"storedAt"`
	Since        time.Time         `json:"since,omitzero"`
	Digest       []byte            `json:"digest"`
	Headers      map[string]string `json:"headers,omitempty"`
	Payload      []byte            `json:"payload,omitempty"`

	Submitter       string           `json:"submitter,omitzero"`
	NotBefore       time.Time        `json:"notBefore,omitzero"`
	Expires         time.Time        `json:"expires,omitzero"`
	Priority        priority         `json:"priority,omitzero"`
	Key             string           `json:"key,omitzero"`
	Place           int64            `json:"place,omitzero"`
	Unique          protocol.KeyHash `json:"unique,omitzero,string"`
	NameHasKey      bool             `json:"uniqueHasKey,omitzero"`
	CancelRequested bool             `json:"cancelRequested,omitzero"`
	Deaths          int              `json:"deaths,omitzero"`
	EraseAtEnd      bool             `json:"eraseAtEnd,omitzero"`
	Started         bool             `json:"started,omitzero"`
	Checkpoint      []byte           `json:"checkpoint,omitempty"`
	History         []attemptMember  `json:"history,omitempty"`

	Type      string    `json:"type,omitzero"`
	Worker    string    `json:"worker,omitzero"`
	StartedAt time.Time `json:"startedAt,omitzero"`
	EndedAt   time.Time `json:"endedAt,omitzero"`
	Forgotten bool      `json:"forgotten,omitzero"`
}

func newJobLine(r *queue.Record) *jobLine {
	j := &jobLine{
		Sequence: r.StoreSeq, ID: r.MessageID, State: r.Status, Acknowledged: r.Accepted,
		Attempts: r.Attempts, Uncounted: r.Uncounted, Reason: r.Reason, StoredAt: r.StoredAt.UTC(), Since: r.Since.UTC(),
		Digest: r.Digest[:], Headers: r.Headers, Payload: r.Payload,
		Submitter: r.Submitter, NotBefore: protocol.HoldAsDelay(r.Schedule, r.StoredAt).NotBefore.UTC(), Expires: r.Schedule.Expires.UTC(),
		Priority: priority(r.Schedule.Priority), Key: r.Schedule.Key, Place: r.Schedule.Place, Unique: r.Schedule.Unique,
		CancelRequested: r.CancelRequested, Checkpoint: r.Checkpoint,
		Deaths: r.Deaths, EraseAtEnd: r.EraseAtEnd, Started: r.Started, NameHasKey: r.NameHasKey,
		Type: r.Type, Worker: r.Worker, StartedAt: r.StartedAt.UTC(), EndedAt: r.EndedAt.UTC(), Forgotten: r.Forgotten,
	}
	for _, a := range r.History {
		j.History = append(j.History, attemptMember{
			Number: a.Number, StartedAt: a.StartedAt.UTC(), Nanoseconds: int64(a.Duration), Worker: a.Worker,
			Outcome: outcome(a.Outcome), Reason: a.Reason, outputMembers: outputMembers(a.Output),
			Log: partMember(a.Log), Input: partMember(a.Input),
		})
	}
	return j
}

func (j *jobLine) record() (queue.Record, error) {
	if len(j.Digest) != len(queue.Digest{}) {
		return queue.Record{}, fmt.Errorf("the digest has %d bytes instead of %d", len(j.Digest), len(queue.Digest{}))
	}
	r := queue.Record{
		MessageID: j.ID, StoreSeq: j.Sequence, Status: j.State, Accepted: j.Acknowledged,
		Attempts: j.Attempts, Uncounted: j.Uncounted, Reason: j.Reason, StoredAt: j.StoredAt, Since: j.Since,
		Digest: queue.Digest(j.Digest), Headers: j.Headers, Payload: j.Payload,
		Schedule: protocol.Schedule{
			NotBefore: j.NotBefore, Expires: j.Expires, Priority: protocol.Priority(j.Priority), Key: j.Key, Place: j.Place, Unique: j.Unique,
		},
		Submitter: j.Submitter, CancelRequested: j.CancelRequested, Checkpoint: j.Checkpoint,
		Deaths: j.Deaths, EraseAtEnd: j.EraseAtEnd, Started: j.Started, NameHasKey: j.NameHasKey,
		Type: j.Type, Worker: j.Worker, StartedAt: j.StartedAt, EndedAt: j.EndedAt, Forgotten: j.Forgotten,
	}
	// A held step keeps its delay, which the queue reads as a hold.
	isUnsettledStep := strings.HasPrefix(j.ID, protocol.FinalStepPrefix) && len(j.Headers) > 0
	r.Schedule.KeyInherited = isUnsettledStep && j.Key != "" && protocol.KeyOf(j.Headers) == ""
	for _, a := range j.History {
		answer, parts := history.Split(history.Output(a.outputMembers))
		if !parts.Log.Exists() && !parts.Input.Exists() {
			parts = history.Parts{Log: history.Part(a.Log), Input: history.Part(a.Input)}
		}
		r.History = append(r.History, queue.Attempt{
			Number: a.Number, StartedAt: a.StartedAt, Duration: time.Duration(a.Nanoseconds), Worker: a.Worker,
			Outcome: protocol.Outcome(a.Outcome), Reason: a.Reason, Output: protocol.Output(answer), Parts: parts,
		})
	}
	return r, nil
}

type attemptMember struct {
	Number      int       `json:"number"`
	StartedAt   time.Time `json:"startedAt,omitzero"`
	Nanoseconds int64     `json:"nanoseconds,omitzero"`
	Worker      string    `json:"worker,omitzero"`
	Outcome     outcome   `json:"outcome,omitzero"`
	Reason      string    `json:"reason,omitzero"`
	outputMembers
	Log   partMember `json:"log,omitzero"`
	Input partMember `json:"input,omitzero"`
}

type partMember struct {
	Data []byte       `json:"data,omitempty"`
	Size int64        `json:"size,omitzero"`
	Loss history.Loss `json:"loss,omitzero"`
}

type outputMembers struct {
	ContentType string `json:"contentType,omitzero"`
	Body        []byte `json:"body,omitempty"`
	Size        int64  `json:"size,omitzero"`
}

type resultLine struct {
	Sequence  int64          `json:"sequence"`
	ID        string         `json:"id"`
	Submitter string         `json:"submitter,omitzero"`
	StoredAt  time.Time      `json:"storedAt"`
	Omitted   queue.Omission `json:"omitted,omitzero"`
	outputMembers
}

func newResultLine(r *queue.StoredResult) *resultLine {
	return &resultLine{
		Sequence: r.StoreSeq, ID: r.MessageID, Submitter: r.Submitter, StoredAt: r.StoredAt.UTC(), Omitted: r.Omitted,
		outputMembers: outputMembers(r.Output),
	}
}

func (l *resultLine) result() queue.StoredResult {
	return queue.StoredResult{
		Submitter: l.Submitter, StoredAt: l.StoredAt,
		MessageID: l.ID, StoreSeq: l.Sequence, Output: protocol.Output(l.outputMembers), Omitted: l.Omitted,
	}
}

type callbackLine struct {
	Number   int64     `json:"number"`
	Sequence int64     `json:"sequence"`
	ID       string    `json:"id"`
	State    string    `json:"state"`
	Attempts int       `json:"attempts,omitzero"`
	Reason   string    `json:"reason,omitzero"`
	Key      string    `json:"key,omitzero"`
	Type     string    `json:"type,omitzero"`
	At       time.Time `json:"at"`
}

func newCallbackLine(c *queue.Callback) *callbackLine {
	return &callbackLine{
		Number: c.Number, Sequence: c.StoreSeq, ID: c.MessageID, State: c.Status, Attempts: c.Attempts, Reason: c.Reason, Key: c.Key,
		Type: c.Type, At: c.At.UTC(),
	}
}

func (l *callbackLine) callback() queue.Callback {
	return queue.Callback{
		Number: l.Number, MessageID: l.ID, StoreSeq: l.Sequence,
		Status: l.State, Attempts: l.Attempts, Reason: l.Reason, Key: l.Key, Type: l.Type, At: l.At,
	}
}

// priority and outcome are written by name.
type (
	priority protocol.Priority
	outcome  protocol.Outcome
)

func (p priority) MarshalText() ([]byte, error) { return []byte(protocol.Priority(p).String()), nil }
func (o outcome) MarshalText() ([]byte, error)  { return []byte(protocol.Outcome(o).String()), nil }

func (p *priority) UnmarshalText(name []byte) error {
	for *p = 0; *p <= priority(protocol.PriorityLow); *p++ {
		if protocol.Priority(*p).String() == string(name) {
			return nil
		}
	}
	return ErrInvalid
}

// UnmarshalText takes an unknown name for no outcome, because history is only information.
func (o *outcome) UnmarshalText(name []byte) error {
	for *o = outcome(protocol.Inadmissible); *o > 0 && protocol.Outcome(*o).String() != string(name); {
		*o--
	}
	return nil
}
