package queue

import (
	"cmp"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// JobResult is the answer of a job's successful attempt. It is stored only by the batch that confirms
// the job, and stays until Evict removes it or its id is stored again. It needs a FeatureQueue.
type JobResult struct {
	JobRef
	protocol.Output
	// Omitted says why the result has no Body, or is empty.
	Omitted Omission
}

// Omission is why a result was not stored. The job is confirmed all the same.
type Omission string

const (
	// OmittedTooLarge is a result above the flow's limit.
	OmittedTooLarge Omission = "too-large"
	// OmittedQueueFull is set by a queue that has no room for the body.
	OmittedQueueFull Omission = "queue-full"
	// OmittedByWorker is a success without an answer: the worker does not support results, or it
	// received the job before the flow kept them.
	OmittedByWorker Omission = "not-returned"
	// OmittedByHandler is a result that the handler could not encode. It is stored with a detail.
	OmittedByHandler Omission = "by-handler"
	// OmittedDamaged is reported by a queue whose copy of the body fails its checksum.
	OmittedDamaged Omission = "damaged"
)

const omissionSeparator = ": "

// WithDetail adds an explanation for people, as far as it fits into a stored result.
func (o Omission) WithDetail(detail string) Omission {
	text := string(o) + omissionSeparator + detail
	return Omission(strings.ToValidUTF8(text[:min(len(text), protocol.MaxIDBytes)], ""))
}

// Split returns one of the constants, and what WithDetail has added.
func (o Omission) Split() (_ Omission, detail string) {
	kind, detail, _ := strings.Cut(string(o), omissionSeparator)
	return Omission(kind), detail
}

// StoredResult is a JobResult as a queue holds it.
type StoredResult struct {
	JobResult
	// Submitter is that of the job.
	Submitter string
	StoredAt  time.Time
}

// WithoutBodies is the maxBytes of a FeatureQueue.ReadResults that needs no bodies.
const WithoutBodies = 0

// ResultOverhead is what a result counts besides its body, so that empty results are bounded too.
const ResultOverhead = 512

// ResultBounds say which results to keep. The zero value keeps none.
type ResultBounds struct {
	MaxAge time.Duration
	// MaxBytes bounds the sum of all bodies, plus ResultOverhead for each.
	MaxBytes int64
}

// Eviction says what FeatureQueue.Evict removes of a job.
type Eviction struct {
	Result bool
	// History is the job's attempts, with their logs and its input.
	History bool
	// ForgetAfter makes the whole job go with its result, if its deduplication window started at least that long ago.
	ForgetAfter time.Duration
}

// ResultTotals count the stored results as ResultBounds does.
type ResultTotals struct {
	Results, Bytes int64
}

// ResultInfo describes a stored result.
type ResultInfo struct {
	JobRef
	StoredAt time.Time
	// Bytes is the size of the body plus ResultOverhead.
	Bytes int64
}

// Compare orders results by their time, and then by their sequence.
func (r ResultInfo) Compare(other ResultInfo) int {
	return cmp.Or(r.StoredAt.Compare(other.StoredAt), cmp.Compare(r.StoreSeq, other.StoreSeq))
}

// Callback is an outcome that the flow's callback has not delivered yet.
type Callback struct {
	// Number ascends in the order of the outcomes, from 1, and is never reused.
	Number int64
	JobRef
	// Status is StatusConfirmed, StatusDeadLettered, StatusCancelled, StatusBatchCompleted or StatusFailureJob.
	Status   string
	Attempts int
	Reason   string
	Key      string
	Type     string
	At       time.Time
}

// StatusBatchCompleted marks the Callback of a batch of jobs. Its MessageID is the batch's id, its
// StoreSeq that of one of the jobs, and its Reason the batch's counts in JSON.
const StatusBatchCompleted = "batch-completed"

// StatusFailureJob marks a Callback that asks the producer itself for a copy of a dead letter, as a job of the
// task in Type. If the dead letter is a failure job, it asks for its drop instead. No receiver gets it.
const StatusFailureJob = "failure-job"
