package client

import "github.com/workpulling/workpulling/runtime/jobjson"

// The types of a producer's answers.
type (
	// Job describes a job without its payload.
	Job = jobjson.Job
	// Failure is a job's last failed attempt.
	Failure = jobjson.Failure
	// Progress is what a running handler last reported.
	Progress = jobjson.Progress
	// Attempt is one finished run of a job.
	Attempt = jobjson.Attempt
	// Output is the first KiB of a failed attempt's answer.
	Output = jobjson.Output
	// Log is the end of what an attempt printed or logged.
	Log = jobjson.Log
	// Kept says what the flow's spec.history keeps of its jobs.
	Kept = jobjson.Kept
	// Key counts the unfinished jobs of one key.
	Key = jobjson.Key
	// DeadLetter is a job that failed permanently and waits for a person.
	DeadLetter = jobjson.DeadLetter
	// Batch describes a named group of jobs.
	Batch = jobjson.Batch
	// BatchCounts count the jobs of a batch by their state.
	BatchCounts = jobjson.BatchCounts
	// FinalStep describes the job that runs after a batch.
	FinalStep = jobjson.FinalStep
	// BatchResult is the outcome of one job of a batch.
	BatchResult = jobjson.BatchResult
	// ResultCounts count the results that a batch has lost.
	ResultCounts = jobjson.ResultCounts
	// Counts count each unfinished job and dead letter once.
	Counts = jobjson.Counts
	// Totals count events since the start of a session.
	Totals = jobjson.Totals
	// Worker is a worker that is bound to the flow.
	Worker = jobjson.Worker
	// RunningJob is a job that a worker runs.
	RunningJob = jobjson.RunningJob
	// Source is a job source, as it last reported to the producer.
	Source = jobjson.Source
	// Tasks describes a flow's attempts by CloudEvents type.
	Tasks = jobjson.Tasks
	// Task counts the attempts of one type.
	Task = jobjson.Task
	// LimitedTask is a task that has a limit or is suspended.
	LimitedTask = jobjson.LimitedTask
	// Schedule is the state of one of a flow's spec.schedules.
	Schedule = jobjson.Schedule
	// Page is a part of a list: Items, oldest first, and Next, the after of the following page or 0 at
	// the end. An empty page can have a successor. Incomplete says that results were removed early, so that
	// succeeded jobs are missing from a list, or lack their type, worker and times.
	Page[T any] jobjson.Page[T]
)
