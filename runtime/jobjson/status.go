package jobjson

// Counts count each unfinished job and dead letter once.
type Counts struct {
	Scheduled   int64 `json:"scheduled"`
	Blocked     int64 `json:"blocked"`
	Runnable    int64 `json:"runnable"`
	Running     int64 `json:"running"`
	DeadLetters int64 `json:"deadLetters"`
	// Retrying counts those of the unfinished jobs that have failed.
	Retrying int64 `json:"retrying,omitempty"`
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
	// Type is as in Job. It is also empty if the job started before the producer did.
	Type string `json:"type,omitempty"`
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

// Outlasts reports whether a running job contradicts an estimate of the seconds left. Without progress,
// a job is expected to need as long again as it has run.
func Outlasts(job RunningJob, estimate float64) bool {
	left := job.Seconds
	if percent := job.Progress.Percent; percent > 0 {
		left *= (100 - percent) / percent
	}
	return left > max(estimate, 1)
}
