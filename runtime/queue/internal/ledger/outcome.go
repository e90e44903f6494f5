package ledger

import (
	"bytes"

	"github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/queue"
)

// maxInlineBytes bounds the body, log and input inside an Outcome, so that two entries fit into a page and a
// scan stays cheap. What is larger is stored apart.
const maxInlineBytes = 1600

// Outcome is what a settled job keeps besides its id. Entries share it, so it is replaced and never changed.
type Outcome struct {
	// Last is the successful attempt. Unless InHistory is set, it has only the worker and the times.
	Last      queue.Attempt
	InHistory bool

	// Result has no JobRef, and is zero if there is none.
	Result    queue.StoredResult
	BodyBytes int
	// BodyNumber is 0 unless the body is stored apart. It is then the job's sequence, or a number of the
	// store's own. Such a body is in Result only on its way to the store.
	BodyNumber int64

	// Forgotten is set once the deduplication window is over.
	Forgotten bool
}

// HasResult is false for nil.
func (o *Outcome) HasResult() bool { return o != nil && !o.Result.StoredAt.IsZero() }

// Bytes returns the size of the outcome's texts and bytes, or 0 for nil.
func (o *Outcome) Bytes() int {
	if o == nil {
		return 0
	}
	r := &o.Result
	return o.inlineBytes() + len(o.Last.Worker) + len(r.Submitter) + len(r.ContentType) + len(r.Omitted)
}

func (o *Outcome) inlineBytes() int {
	bytes := o.Last.Bytes() + len(o.Last.Reason) + len(o.Last.Output.ContentType) + len(o.Last.Output.Body)
	if o.BodyNumber == 0 {
		bytes += o.BodyBytes
	}
	return bytes
}

func (o *Outcome) setResult(r queue.StoredResult, bodyBytes int) {
	o.Result, o.BodyBytes, o.BodyNumber = r, bodyBytes, 0
	o.Result.JobRef = queue.JobRef{}
	if o.inlineBytes() > maxInlineBytes {
		o.BodyNumber = r.StoreSeq
	}
}

func (o *Outcome) dropResult() { o.Result, o.BodyBytes, o.BodyNumber = queue.StoredResult{}, 0, 0 }

func (o *Outcome) dropAttempt() {
	o.Last = queue.Attempt{Worker: o.Last.Worker, StartedAt: o.Last.StartedAt, Duration: o.Last.Duration}
	o.InHistory = false
}

// holds reports whether the attempt is part of the outcome, which can be nil.
func (o *Outcome) holds(a *queue.Attempt) bool {
	return o != nil && o.InHistory && compareAttempts(o.Last, *a) == 0
}

// edited returns a changed copy of an outcome, which can be nil.
func (o *Outcome) edited(edit func(*Outcome)) *Outcome {
	var next Outcome
	if o != nil {
		next = *o
	}
	edit(&next)
	return &next
}

// WithoutAttempt returns a copy that adds nothing to the job's history.
func (o *Outcome) WithoutAttempt() *Outcome { return o.edited((*Outcome).dropAttempt) }

// WithoutBody returns a copy whose result says that its body found no room.
func (o *Outcome) WithoutBody() *Outcome {
	return o.edited(func(o *Outcome) {
		o.Result.Body, o.Result.Omitted = nil, queue.OmittedQueueFull
		o.BodyBytes, o.BodyNumber = 0, 0
	})
}

func (o *Outcome) completion() queue.Completion {
	if o == nil || o.Last.StartedAt.IsZero() {
		return queue.Completion{}
	}
	c := queue.Completion{Worker: o.Last.Worker, EndedAt: o.Last.StartedAt.Add(o.Last.Duration)}
	if o.Last.Duration > 0 {
		c.StartedAt = o.Last.StartedAt
	}
	return c
}

// setCompletion is the inverse of completion.
func (o *Outcome) setCompletion(c queue.Completion) {
	o.Last, o.InHistory = queue.Attempt{Worker: c.Worker, StartedAt: clamp(c.EndedAt)}, false
	if started := clamp(c.StartedAt); !started.IsZero() && started.Before(o.Last.StartedAt) {
		o.Last.StartedAt, o.Last.Duration = started, o.Last.StartedAt.Sub(started)
	}
}

// History returns the job's attempts, of which stored has those that are stored apart.
func (e *Entry) History(stored []queue.Attempt) []queue.Attempt {
	switch {
	case e.Forgotten():
		return nil
	case e.Outcome == nil || !e.Outcome.InHistory:
		return stored
	}
	return MergeHistory(stored, cutAttempt(e.Outcome.Last)) // which copies it
}

// WithInput returns the job with a copy of its kept input. It calls stored only if that can be stored apart.
func (e *Entry) WithInput(stored func(seq int64) []queue.Attempt) queue.JobInput {
	job := queue.JobInput{JobInfo: e.Info()}
	switch {
	case e.Status != Confirmed || e.Forgotten():
	case e.Outcome != nil && e.Outcome.InHistory:
		job.Input = e.Outcome.Last.Input
	default:
		for _, attempt := range stored(e.StoreSeq) {
			if attempt.Input.Exists() {
				job.Input = attempt.Input
			}
		}
	}
	job.Input = copyPart(job.Input, history.MaxInputBytes)
	return job
}

// Result returns a copy of the job's result, or the zero value. A store adds a body that it keeps apart.
func (e *Entry) Result(withBody bool) queue.StoredResult {
	if !e.Outcome.HasResult() {
		return queue.StoredResult{}
	}
	result := e.Outcome.Result
	result.JobRef, result.Body = e.JobRef, nil
	if withBody {
		result.Body = bytes.Clone(e.Outcome.Result.Body)
	}
	return result
}

// ResultInfo returns the zero value for a job without a result.
func (e *Entry) ResultInfo() queue.ResultInfo {
	if !e.Outcome.HasResult() {
		return queue.ResultInfo{}
	}
	return queue.ResultInfo{JobRef: e.JobRef, StoredAt: e.Outcome.Result.StoredAt, Bytes: queue.ResultOverhead + int64(e.Outcome.BodyBytes)}
}

// ReadEachResult implements queue.FeatureQueue.ReadResults with a function that reads one result.
func ReadEachResult(ids []string, maxBytes int64, read func(id string) (queue.StoredResult, bool, error)) (results []queue.StoredResult, _ error) {
	var bytes int64
	for _, id := range ids {
		result, ok, err := read(id)
		switch {
		case err != nil:
			return nil, err
		case !ok:
			result = queue.StoredResult{}
		case maxBytes == queue.WithoutBodies:
			result.Body = nil
		}
		results = append(results, result)
		bytes += int64(len(result.Body))
		if maxBytes != queue.WithoutBodies && bytes >= maxBytes {
			break
		}
	}
	return results, nil
}
