package protocol

import (
	"bytes"
	"fmt"
	"math"
)

// Limits of what a handler can return or store.
const (
	// MaxResultBytes is the most that a flow may allow for one result.
	MaxResultBytes = 8 << 20
	// MaxFailureOutputBytes is how much of a failed attempt's answer is kept.
	MaxFailureOutputBytes = 1 << 10
	// MaxCheckpointBytes bounds a checkpoint.
	MaxCheckpointBytes = 1 << 20
	// BaseCheckpointBytes is the largest that every release takes. A larger one needs a producer
	// with CanStoreLargeCheckpoints, and goes only to workers from LargeCheckpointLevel on.
	BaseCheckpointBytes = 64 << 10
	// LargeCheckpointLevel is that of release 0.9.
	LargeCheckpointLevel = 2
	// MaxContentTypeBytes bounds Output.ContentType.
	MaxContentTypeBytes = 256
	// MaxProgressBytes bounds Progress.Message.
	MaxProgressBytes = 256
)

// Output is a handler's answer: the result of a success, or the start of a failure's answer. It is
// as confidential as a payload, and is never logged.
type Output struct {
	ContentType string
	// Body is the whole result, or nil if the result exceeds Delivery.MaxResultBytes. For a failure it
	// has at most MaxFailureOutputBytes.
	Body []byte
	// Size is the length of the whole answer.
	Size int64
}

// Clip returns what a Settlement may carry of the answer. A result above maxResultBytes keeps only
// its size, a failure its start. A content type that is no valid header value is dropped.
func (o Output) Clip(outcome Outcome, maxResultBytes int) Output {
	if !validContentType(o.ContentType) {
		o.ContentType = ""
	}
	o.Size = max(o.Size, int64(len(o.Body)))
	switch {
	case outcome != Confirmed:
		// A copy, so that the rest of a long answer can be collected.
		o.Body = bytes.Clone(o.Body[:min(len(o.Body), MaxFailureOutputBytes)])
	case o.Size > int64(min(len(o.Body), maxResultBytes, MaxResultBytes)):
		o.Body = nil
	}
	return o
}

// fits reports whether the output is one that Clip can return.
func (o *Output) fits(outcome Outcome) bool {
	n := int64(len(o.Body))
	if n > o.Size || !validContentType(o.ContentType) {
		return false
	}
	if outcome != Confirmed {
		return n <= MaxFailureOutputBytes
	}
	return n == 0 || n == o.Size && n <= MaxResultBytes
}

func validContentType(value string) bool {
	return len(value) <= MaxContentTypeBytes && checkHeader("content-type", value) == nil
}

// Progress is what a running handler last said about its work.
type Progress struct {
	// Percent is between 0 and 100.
	Percent float64
	Message string
}

// Clip returns the progress within its limits.
func (p Progress) Clip() Progress {
	if math.IsNaN(p.Percent) {
		p.Percent = 0
	}
	return Progress{Percent: min(max(p.Percent, 0), 100), Message: clip(p.Message, MaxProgressBytes)}
}

// CancelJobs asks a worker to end deliveries whose cancellation is stored. The worker hands back
// those that have not started, and tells the handlers of the others. It settles each with the
// handler's own outcome, so a success stands. The message is repeated until they are settled.
type CancelJobs struct {
	BindingID  string
	WorkerSeqs []int64
	// Force makes the worker abandon the running ones, and apply its HangPolicy at once.
	Force bool
}

// HangPolicy is what a worker does about a handler that does not stop. It is empty for a worker that
// cannot force a cancellation.
type HangPolicy string

// The hang policies of a WorkerPool.
const (
	HangRestart    HangPolicy = "Restart"
	HangDisconnect HangPolicy = "Disconnect"
	HangWait       HangPolicy = "Wait"
)

// CanForce reports whether the policy frees the slot of a handler that does not answer.
func (p HangPolicy) CanForce() bool { return p == HangRestart || p == HangDisconnect }

// JobReport carries the progress or the checkpoint of a running delivery, or both. Like a
// Settlement, it counts only if sequence, MessageID and attempt all match.
type JobReport struct {
	BindingRef
	WorkerSeq int64
	MessageID string
	Attempt   int
	// Progress is nil if it has not changed.
	Progress *Progress
	// CheckpointID is 0 if there is no checkpoint. It rises with each checkpoint of the worker
	// process, and the report is repeated until a CheckpointAck names it.
	CheckpointID uint64
	// Checkpoint replaces the job's checkpoint. An empty one removes it.
	Checkpoint []byte
}

// Validate returns an error wrapping ErrInvalid unless the report can name a delivery and its
// checkpoint keeps the limit. The receiver cuts the progress with Clip.
func (r JobReport) Validate() error {
	switch {
	case r.WorkerSeq < 1 || r.WorkerSeq > MaxSequence:
		return fmt.Errorf("%w: worker sequence %d", ErrInvalid, r.WorkerSeq)
	case r.Attempt < 1:
		return fmt.Errorf("%w: attempt %d", ErrInvalid, r.Attempt)
	case len(r.Checkpoint) > MaxCheckpointBytes:
		return fmt.Errorf("%w: the checkpoint has %d bytes, the limit is %d", ErrInvalid, len(r.Checkpoint), MaxCheckpointBytes)
	case len(r.Checkpoint) > 0 && r.CheckpointID == 0:
		return fmt.Errorf("%w: a checkpoint without an id", ErrInvalid)
	}
	return CheckID("message id", r.MessageID)
}

// CheckpointAck answers the checkpoint of a JobReport.
type CheckpointAck struct {
	BindingID    string
	CheckpointID uint64
	// Code is empty if the checkpoint is durable. Otherwise it is RefusedFenced, RefusedUnsupported or
	// RefusedQueueFull.
	Code RefusalCode
}

const (
	// RefusedFenced refuses the checkpoint of an attempt that no longer holds its job.
	RefusedFenced RefusalCode = "fenced"
	// RefusedUnsupported refuses a request that needs a capability which the producer or its queue
	// lacks.
	RefusedUnsupported RefusalCode = "unsupported"
)

func (JobReport) fromWorker()   {}
func (CancelJobs) toWorker()    {}
func (CheckpointAck) toWorker() {}
