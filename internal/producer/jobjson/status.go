package jobjson

import "github.com/workpulling/workpulling/internal/kube/flowstate"

// Status is the flow at one moment. It is made from memory, without a read of the queue.
type Status struct {
	State            string   `json:"state"`
	Session          string   `json:"session"`
	Counts           *Counts  `json:"counts,omitempty"`
	Totals           Totals   `json:"totals"`
	WaitSeconds      float64  `json:"waitSeconds"`
	BacklogFull      bool     `json:"backlogFull"`
	BlockedKeys      int      `json:"blockedKeys"`
	KeepsResults     bool     `json:"keepsResults"`
	PendingCallbacks int64    `json:"pendingCallbacks"`
	Workers          []Worker `json:"workers"`
	Sources          []Source `json:"sources,omitempty"`
	LoweredLimits    []string `json:"loweredLimits,omitempty"`
	// Tasks is nil until a job with a type has run.
	Tasks     *Tasks     `json:"tasks,omitempty"`
	Schedules []Schedule `json:"schedules,omitempty"`
	// SuspendDispatch is the setting in force. It is nil from producers that lack it.
	SuspendDispatch *bool `json:"suspendDispatch,omitempty"`
	// IntakeClosed is set while a suspension or a deletion makes the flow refuse new jobs.
	IntakeClosed bool `json:"intakeClosed,omitempty"`
	// Problems is nil only from the release f4f183ce, which has the fields below instead.
	Problems []flowstate.Problem `json:"problems"`

	Failure          string `json:"failure,omitempty"`
	QueueProblem     string `json:"queueProblem,omitempty"`
	QueueLacksMemory bool   `json:"queueLacksMemory,omitempty"`
	QueueFull        bool   `json:"queueFull,omitempty"`
	Stall            string `json:"stall,omitempty"`
	CallbackFailure  string `json:"callbackFailure,omitempty"`
}

// Counts count each unfinished job and dead letter once.
type Counts struct {
	Scheduled   int64 `json:"scheduled"`
	Blocked     int64 `json:"blocked"`
	Runnable    int64 `json:"runnable"`
	Running     int64 `json:"running"`
	DeadLetters int64 `json:"deadLetters"`
}

// Waiting returns the number of unfinished jobs that are not running.
func (c Counts) Waiting() int64 { return c.Scheduled + c.Blocked + c.Runnable }

// Totals count events since the start of a session. A rejection is no failed attempt.
type Totals struct {
	Stored         uint64 `json:"stored"`
	Confirmed      uint64 `json:"confirmed"`
	FailedAttempts uint64 `json:"failedAttempts"`
	DeadLettered   uint64 `json:"deadLettered"`
	Cancelled      uint64 `json:"cancelled"`
}

// Worker is a worker that is bound to the flow.
type Worker struct {
	Name string `json:"name"`
	Pool string `json:"pool"`
	// Slots is how many jobs the worker can run at once. Busy of them run a job of this flow, and Idle
	// ones could start one. A draining worker has no idle slots.
	Slots    int  `json:"slots"`
	Busy     int  `json:"busy"`
	Idle     int  `json:"idle"`
	Draining bool `json:"draining"`
	// Connected is false while the producer waits for the worker to come back.
	Connected bool `json:"connected"`
	// Jobs are the running jobs, oldest first. The list can be shorter than Busy.
	Jobs []RunningJob `json:"jobs"`
}

// RunningJob is a job that a worker runs.
type RunningJob struct {
	ID       string `json:"id"`
	Sequence int64  `json:"sequence"`
	// Seconds is how long the job has run.
	Seconds  float64  `json:"seconds"`
	Progress Progress `json:"progress,omitzero"`
}

// Source is a job source, as it last reported to the producer.
type Source struct {
	Name string `json:"name"`
	// State is Reading, Connecting or Paused, or else why the source does not read.
	State   string `json:"state"`
	Message string `json:"message,omitempty"`
	// Depth is how many messages wait at the broker, or nil if that is not known.
	Depth *int64 `json:"depth,omitempty"`
	// SetAside counts the messages that cannot become jobs.
	SetAside int64 `json:"setAside,omitempty"`
	// SetAsideMessage names the latest of them, and its cause.
	SetAsideMessage string `json:"setAsideMessage,omitempty"`
	// Jobs counts the source's unfinished jobs and dead letters, which exist only in the flow. It is nil
	// if that is not known. MaxJobs is their limit, or 0.
	Jobs    *int64 `json:"jobs,omitempty"`
	MaxJobs int64  `json:"maxJobs,omitempty"`
	// SkippedRepeats counts the messages that did not run because they repeated an earlier one.
	SkippedRepeats uint64 `json:"skippedRepeats,omitempty"`
}
