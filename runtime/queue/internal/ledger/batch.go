package ledger

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Batch is a validated queue.Batch without the payloads. A Batch from Check shares no memory with
// the caller, so a store may use it after the caller has stopped waiting.
type Batch struct {
	cursor       int64
	copied       []submission
	borrowed     []queue.StoreRequest // set by Borrow instead of copied
	accepts      []queue.JobRef
	attempts     []queue.AttemptRecord
	deadLetters  []queue.DeadLetterRequest
	confirms     []queue.JobRef
	history      []queue.JobAttempt
	reschedules  []queue.Reschedule
	starts       []queue.Start
	checkpoints  []queue.Checkpoint
	results      []queue.JobResult
	cancels      []queue.Cancel
	callbacks    bool
	failureTasks map[string]string
	workers      []protocol.Incarnation
}

type submission struct {
	id           string
	jobType      string
	digest       queue.Digest
	payloadBytes int
	schedule     *protocol.Schedule
	submitter    string
	replaces     *protocol.Replacement
}

// Check validates and copies a batch. The error wraps protocol.ErrInvalid if a job exceeds a limit
// (G-134).
func Check(b queue.Batch) (Batch, error) {
	checked, err := Borrow(b)
	if err != nil {
		return Batch{}, err
	}
	checked.copied, checked.borrowed = make([]submission, len(b.Stores)), nil
	for i := range b.Stores {
		checked.copied[i] = submissionOf(&b.Stores[i])
		if s := b.Stores[i].Schedule; s != nil {
			checked.copied[i].schedule = new(*s)
		}
		if r := b.Stores[i].Replaces; r != nil {
			checked.copied[i].replaces = new(*r)
		}
	}
	checked.accepts = slices.Clone(b.Accepts)
	checked.attempts = slices.Clone(b.Attempts)
	checked.deadLetters = slices.Clone(b.DeadLetters)
	checked.confirms = slices.Clone(b.Confirms)
	checked.reschedules = slices.Clone(b.Reschedules)
	checked.starts = slices.Clone(b.Starts)
	checked.cancels = slices.Clone(b.Cancels)
	return checked, nil
}

// Borrow is Check without a copy, for a store that is done with the batch before its caller gets it back.
// It still copies history, checkpoints and results, so a store may keep those of a Plan.
func Borrow(b queue.Batch) (Batch, error) {
	for i := range b.Stores {
		if err := checkJob(&b.Stores[i].Job); err != nil {
			return Batch{}, err
		}
		if err := checkSubmission(&b.Stores[i]); err != nil {
			return Batch{}, err
		}
	}
	workers, err := checkWorkers(b.Workers)
	if err != nil {
		return Batch{}, err
	}
	checked := Batch{
		cursor: b.Cursor, borrowed: b.Stores, accepts: b.Accepts, attempts: b.Attempts, deadLetters: b.DeadLetters, confirms: b.Confirms,
		reschedules: b.Reschedules, cancels: b.Cancels, callbacks: b.Callbacks, failureTasks: b.FailureTasks, workers: workers,
		starts: b.Starts,
	}
	if err := checked.copyOutputs(&b); err != nil {
		return Batch{}, err
	}
	return checked, nil
}

// copyOutputs checks and copies what handlers wrote: history, checkpoints and results.
func (b *Batch) copyOutputs(from *queue.Batch) error {
	b.history = slices.Grow(b.history, len(from.History))
	b.results = slices.Grow(b.results, len(from.Results))
	for _, a := range from.History {
		b.history = append(b.history, queue.JobAttempt{JobRef: a.JobRef, Attempt: cutAttempt(a.Attempt)})
	}
	for _, c := range from.Checkpoints {
		if len(c.Data) > protocol.MaxCheckpointBytes {
			return tooLarge("checkpoint", c.MessageID, len(c.Data), protocol.MaxCheckpointBytes)
		}
		b.checkpoints = append(b.checkpoints, queue.Checkpoint{JobRef: c.JobRef, Data: copyBytes(c.Data)})
	}
	for _, r := range from.Results {
		if len(r.Body) > protocol.MaxResultBytes {
			return tooLarge("result", r.MessageID, len(r.Body), protocol.MaxResultBytes)
		}
		r.Output = copyOutput(r.Output, protocol.MaxResultBytes)
		b.results = append(b.results, r)
	}
	return nil
}

// Bytes returns the size of the batch's checkpoints, results, failed answers, logs and inputs.
func (b *Batch) Bytes() (n int) {
	for i := range b.history {
		n += len(b.history[i].Output.Body) + b.history[i].Bytes()
	}
	for i := range b.checkpoints {
		n += len(b.checkpoints[i].Data)
	}
	for i := range b.results {
		n += len(b.results[i].Body)
	}
	return n
}

func submissionOf(r *queue.StoreRequest) submission {
	return submission{
		id: r.Job.MessageID, jobType: typeOf(r.Job.Headers), digest: r.Digest, payloadBytes: len(r.Job.Payload),
		schedule: r.Schedule, submitter: r.Submitter, replaces: r.Replaces,
	}
}

func typeOf(headers map[string]string) string { return cloudevents.Clip(cloudevents.TypeOf(headers)) }

func (s *submission) scheduled() bool { return s.schedule != nil && !s.schedule.IsZero() }

// submissions is the number of jobs to store.
func (b *Batch) submissions() int { return len(b.copied) + len(b.borrowed) }

func (b *Batch) submission(i int) submission {
	if b.borrowed != nil {
		return submissionOf(&b.borrowed[i])
	}
	return b.copied[i]
}

// size is the most ids that the batch can touch.
func (b *Batch) size() int {
	return b.submissions() + len(b.accepts) + len(b.attempts) + len(b.deadLetters) + len(b.confirms) +
		len(b.history) + len(b.reschedules) + len(b.starts) + len(b.checkpoints) + len(b.cancels)
}

// Workers are the incarnations to record, sorted and each once; nil means that the recorded ones stay.
func (b Batch) Workers() []protocol.Incarnation { return b.workers }

func checkWorkers(given []protocol.Incarnation) ([]protocol.Incarnation, error) {
	if given == nil {
		return nil, nil
	}
	for _, w := range given {
		if err := errors.Join(protocol.CheckID("pod UID", w.PodUID), protocol.CheckID("boot nonce", w.BootNonce)); err != nil {
			return nil, err
		}
	}
	workers := append(make([]protocol.Incarnation, 0, len(given)), given...)
	slices.SortFunc(workers, func(a, b protocol.Incarnation) int {
		return cmp.Or(cmp.Compare(a.PodUID, b.PodUID), cmp.Compare(a.BootNonce, b.BootNonce))
	})
	return slices.Compact(workers), nil
}

// checkJob enforces the protocol's limits once more, as the last check before a job is stored.
func checkJob(job *protocol.Job) error {
	if err := protocol.CheckID("message id", job.MessageID); err != nil {
		return err
	}
	if len(job.Payload) == 0 {
		return fmt.Errorf("%w: message %q has an empty payload", protocol.ErrInvalid, job.MessageID)
	}
	if len(job.Payload) > protocol.MaxPayloadBytes {
		return fmt.Errorf("%w: the payload of message %q has %d bytes, the limit is %d",
			protocol.ErrInvalid, job.MessageID, len(job.Payload), protocol.MaxPayloadBytes)
	}
	bytes := job.HeaderBytes(0)
	if len(job.Headers) > protocol.MaxHeaders || bytes > protocol.MaxHeaderBytes {
		return fmt.Errorf("%w: message %q has %d headers of %d bytes, the limits are %d and %d", protocol.ErrInvalid,
			job.MessageID, len(job.Headers), bytes, protocol.MaxHeaders, protocol.MaxHeaderBytes)
	}
	return nil
}
