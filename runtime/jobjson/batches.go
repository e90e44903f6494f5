package jobjson

import (
	"fmt"
	"strings"
	"time"
)

// Batch describes a named group of jobs.
type Batch struct {
	// ID is the owner's account, a "|" and the Name.
	ID   string `json:"id"`
	Name string `json:"name"`
	// State is open while jobs may be added, then closed, and complete once no job is left to run.
	State  string      `json:"state"`
	Total  int64       `json:"total"`
	Counts BatchCounts `json:"counts"`
	// JobsPerSecond is how fast jobs have ended lately, and SecondsLeft how long the stored ones take at
	// that rate. Both are 0 until a job has ended, and when none is stored. SecondsLeft is also 0 while
	// the batch is Blocked, its jobs keep failing, or one of them is due or likely to end only after that time.
	JobsPerSecond float64   `json:"jobsPerSecond,omitempty"`
	SecondsLeft   float64   `json:"secondsLeft,omitempty"`
	CreatedAt     time.Time `json:"createdAt"`
	CompletedAt   time.Time `json:"completedAt,omitzero"`
	// HasFiles says that some of its results have a File.
	HasFiles bool `json:"hasFiles,omitzero"`
	// Resumable says that the batch is unfinished and in use, so that a submission of its rows should
	// skip those that have succeeded.
	Resumable bool `json:"resumable,omitzero"`
	// Cancellations grows when the whole batch is cancelled. A submitter that sends the value that it
	// began with is refused from then on.
	Cancellations int64 `json:"cancellations,omitzero"`
	// Overwrites counts the jobs that have discarded a result of another batch by reusing its id.
	Overwrites int64 `json:"overwrites,omitzero"`
	// Warning says, with a reason and the remedy, that the jobs keep failing. A list leaves it out.
	Warning string `json:"warning,omitempty"`
	// Blocked says, with the remedy, what keeps the batch from ending by itself.
	Blocked string `json:"blocked,omitempty"`
	// Results is set only on request, and only if the flow keeps results.
	Results ResultCounts `json:"results,omitzero"`
	// FinalStep is the job that runs after the batch, if it has one. State, Total and Counts leave it out.
	FinalStep FinalStep `json:"finalStep,omitzero"`
}

// The states of a final step that has not been released.
const (
	// StepWaiting means that the step starts by itself once the members have succeeded.
	StepWaiting = "waiting"
	// StepHeld means that the step needs a person. Batch.Blocked has the cause and the remedy.
	StepHeld = "held"
	// StepMissing means that the batch's submitter has stopped before it stored the step, which thus has no ID.
	StepMissing = "missing"
)

// FinalStep describes the job that runs after a batch.
type FinalStep struct {
	ID string `json:"id,omitempty"`
	// State is missing, waiting or held until the step is released, and then that of a Job, or unknown.
	State string `json:"state"`
	// HeldBy is the id of the first member that has ended without success, and HeldByState is its state.
	// They are empty unless a member holds the step and the caller may know the batch's jobs.
	HeldBy      string `json:"heldBy,omitempty"`
	HeldByState string `json:"heldByState,omitempty"`
	// ReleasedWithout counts the members that had not succeeded when a person released the step.
	ReleasedWithout int64 `json:"releasedWithout,omitzero"`
}

// Unfinished reports whether the step waits or runs, so that cancelling its batch cancels it.
func (s FinalStep) Unfinished() bool {
	return s.State == StepWaiting || s.State == StepHeld || s.State == "stored"
}

// ShownState is the batch's state for people. Unlike State, it is not complete while the final step has yet to run, or if it never will.
func (b Batch) ShownState() string {
	switch {
	case b.FinalStep.State == StepHeld || b.FinalStep.State == "dead-lettered":
		return StepHeld
	case b.FinalStep.State == StepMissing:
		return "incomplete"
	case b.FinalStep.Unfinished() && b.State == "complete":
		return "finishing"
	case b.FinalStep.State == "cancelled" && b.State == "complete":
		return b.FinalStep.State
	}
	return Word(b.State)
}

// ResultCounts count the results that a batch has lost.
type ResultCounts struct {
	// Checked is how many succeeded jobs were examined. In a very large batch, those are not all.
	Checked int64 `json:"checked"`
	// Dropped results were too large, found no room, or were not returned by the worker.
	Dropped int64 `json:"dropped"`
	// Removed results were evicted to make room, are past their retention, were erased, or were never kept.
	Removed int64 `json:"removed"`
}

// BatchCounts count the jobs of a batch by their state.
type BatchCounts struct {
	// Stored jobs wait or run.
	Stored       int64 `json:"stored"`
	Confirmed    int64 `json:"confirmed"`
	DeadLettered int64 `json:"deadLettered"`
	Dropped      int64 `json:"dropped"`
	Cancelled    int64 `json:"cancelled"`
	// Unknown jobs have ended, but their records were gone before the batch learned how.
	Unknown int64 `json:"unknown,omitzero"`
}

// String lists the counts that are not 0, for people.
func (c BatchCounts) String() string {
	var parts []string
	names := [...]string{"unfinished", "succeeded", "dead-lettered", "dropped", "cancelled", "unknown"}
	for i, n := range [...]int64{c.Stored, c.Confirmed, c.DeadLettered, c.Dropped, c.Cancelled, c.Unknown} {
		if n != 0 {
			parts = append(parts, fmt.Sprint(n, " ", names[i]))
		}
	}
	return strings.Join(parts, ", ")
}

// BatchResults is one page of a batch's outcomes.
type BatchResults struct {
	Page[BatchResult]
	// Total is the size of the batch, so that a reader can check that it has seen every job.
	Total int64 `json:"total"`
}

// BatchResult is the outcome of one job of a batch.
type BatchResult struct {
	// Position counts the jobs of the batch from 1, in the order in which they joined it.
	Position int64  `json:"position"`
	ID       string `json:"id"`
	// File is the name of the file that the job was made of, if its submitter gave one.
	File string `json:"file,omitempty"`
	// State is that of a Job, or unknown. Reason says why the job is a dead letter.
	State  string `json:"state"`
	Reason string `json:"reason,omitempty"`
	// Error says why a confirmed job has no result here.
	Error       string `json:"error,omitempty"`
	ContentType string `json:"contentType,omitempty"`
	// Result is set if the result is UTF-8, and otherwise ResultBase64.
	Result       string `json:"result,omitempty"`
	ResultBase64 []byte `json:"resultBase64,omitempty"`
}

// Body returns the bytes of the result.
func (r BatchResult) Body() []byte { return append([]byte(r.Result), r.ResultBase64...) }
