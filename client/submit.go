package client

import (
	"context"
	"iter"
	"time"
)

// Submission is a job to submit.
type Submission struct {
	// ID is required, and unique within the source. A repeated ID adds no job within the flow's
	// deduplication window.
	ID string
	// ContentType is application/octet-stream if empty.
	ContentType string
	Payload     []byte

	// NotBefore is the earliest start. Delay sets it relative to the job's arrival instead.
	NotBefore time.Time
	Delay     time.Duration
	// Expires is when a job that has not started becomes a dead letter. ExpiresIn sets it relative to
	// the job's arrival instead.
	Expires   time.Time
	ExpiresIn time.Duration
	// Priority is high, normal or low.
	Priority string
	Key      string
}

// SubmitOptions configure one call of Submit, on whose goroutine the functions run.
type SubmitOptions struct {
	// Source is the CloudEvents source of the jobs, and the scope of their ids. The default is the
	// caller's name, so that two people never collide unless they choose the same source.
	Source string
	// OnReceipt receives the answer to each job, in the order of the jobs.
	OnReceipt func(Receipt)
	// OnWait is told why Submit is about to wait, such as for room in the backlog.
	OnWait func(cause error)
}

// Receipt is the answer to one Submission.
type Receipt struct {
	// Index is the position of the Submission, from 0.
	Index int `json:"index"`
	// ID is the job's id in the flow, which includes the source.
	ID       string `json:"id"`
	Sequence int64  `json:"sequence,omitempty"`
	// State is that of a Job. New is false if the flow knew the id already.
	State string `json:"state,omitempty"`
	New   bool   `json:"new"`
	// Error says why the job was refused. Repeating it cannot help.
	Error *Error `json:"error,omitempty"`
}

// SubmitCounts count the receipts of a Submit.
type SubmitCounts struct {
	New     int `json:"new"`
	Known   int `json:"known"`
	Refused int `json:"refused"`
}

// Submit stores jobs in order and in bounded memory. It waits for as long as the flow has no room,
// and for two minutes while no producer answers. A refused job is counted and does not stop it. After
// an error, jobs without a receipt may or may not be stored, and submitting them again is safe.
//
// Submit reads ahead in jobs on another goroutine, and copies each Submission before it asks for the
// next. After an error it returns without waiting for a sequence that is blocked.
func (f *Flow) Submit(ctx context.Context, jobs iter.Seq[Submission], options SubmitOptions) (SubmitCounts, error) {
	return SubmitCounts{}, ErrUnsupported
}
