// Package jobjson holds the JSON types of the HTTP API, which sidecar/intake writes and package client
// reads. That package exports most of them as aliases, so their fields and methods are public API.
package jobjson

import (
	"encoding/base64"
	"encoding/hex"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
)

// DefaultType is the CloudEvents type of a job that was submitted without one.
const DefaultType = cloudevents.DefaultType

// Job describes a job without its payload. Its reasons and its progress message have the handler's text
// only if the caller owns the job or may read its payload.
type Job struct {
	ID       string `json:"id"`
	Sequence int64  `json:"sequence"`
	// State is stored until the job is confirmed, cancelled, dead-lettered or dropped. The Phase of a
	// stored job is scheduled, blocked, runnable or running.
	State     string `json:"state"`
	Phase     string `json:"phase,omitempty"`
	BlockedBy string `json:"blockedBy,omitempty"`
	// Attempts counts the failed attempts.
	Attempts int `json:"attempts"`
	// Reason says why the job is a dead letter.
	Reason string `json:"reason,omitempty"`
	// Worker holds the job, or has finished it. Running is true once its app has the job.
	Worker          string    `json:"worker,omitempty"`
	Running         bool      `json:"running,omitempty"`
	CancelRequested bool      `json:"cancelRequested,omitempty"`
	Key             string    `json:"key,omitempty"`
	Priority        string    `json:"priority,omitempty"`
	NotBefore       time.Time `json:"notBefore,omitzero"`
	Expires         time.Time `json:"expires,omitzero"`
	StoredAt        time.Time `json:"storedAt,omitzero"`
	PayloadBytes    int       `json:"payloadBytes,omitempty"`
	LastFailure     Failure   `json:"lastFailure,omitzero"`
	// DelayReason says why the handler delayed a job that now waits. Only a list sets it; otherwise see History.
	DelayReason string `json:"delayReason,omitempty"`
	// Type is the CloudEvents type. It is empty for the default type.
	Type string `json:"type,omitempty"`
	// StartedAt and DurationSeconds are those of the successful attempt. In a flow without results or history,
	// only the latest 4,096 successes have these fields and their Worker.
	StartedAt       time.Time `json:"startedAt,omitzero"`
	EndedAt         time.Time `json:"endedAt,omitzero"`
	DurationSeconds float64   `json:"durationSeconds,omitempty"`
	// Arguments is the start of the job's data. Only a search sets it.
	Arguments string `json:"arguments,omitempty"`

	// The other fields are not set in a list. NextTry is when the job's back-off ends.
	NextTry         time.Time `json:"nextTry,omitzero"`
	Progress        Progress  `json:"progress,omitzero"`
	CheckpointBytes int       `json:"checkpointBytes,omitempty"`
	// RetriesEnd estimates when the job becomes a dead letter if it keeps failing.
	RetriesEnd time.Time `json:"retriesEnd,omitzero"`
	// History has the last ten attempts, oldest first.
	History []Attempt `json:"history,omitempty"`
	// Warning says, with a reason and the remedy, that the job keeps failing.
	Warning string `json:"warning,omitempty"`
	// Batch is the id of the batch whose member or final step the job is. It is set only on request.
	Batch string `json:"batch,omitempty"`
	// UnfinishedBatches counts the batches that cancelling the job would cancel. It is set with Batch.
	UnfinishedBatches int `json:"unfinishedBatches,omitzero"`
	// FailureJob is the id of the job's latest failure job. FailedJob is that of a failure job's dead letter. They are
	// set along with Batch.
	FailureJob string `json:"failureJob,omitempty"`
	FailedJob  string `json:"failedJob,omitempty"`
	// RunningSince is when the running attempt started.
	RunningSince time.Time `json:"runningSince,omitzero"`
	Kept         Kept      `json:"kept,omitzero"`
}

// Kept says what the flow's spec.history keeps of its jobs.
type Kept struct {
	Logs   bool `json:"logs,omitempty"`
	Inputs bool `json:"inputs,omitempty"`
	// Withheld is set if the job has a log, an input or an output, and the caller may not read payloads.
	Withheld bool `json:"withheld,omitempty"`
}

// Failure is a job's last failed attempt. Only its reason survives a restart of the producer.
type Failure struct {
	Reason string    `json:"reason"`
	Worker string    `json:"worker,omitempty"`
	At     time.Time `json:"at,omitzero"`
}

// Progress is what a running handler last reported.
type Progress struct {
	Percent float64   `json:"percent"`
	Message string    `json:"message,omitempty"`
	At      time.Time `json:"at,omitzero"`
}

// ProgressWarning starts a progress message by which a handler asks for attention. It is a convention
// instead of a field, so that every SDK and every released sidecar can pass it on.
const ProgressWarning = "Warning: "

// Attempt is one finished run of a job.
type Attempt struct {
	Number          int       `json:"number"`
	StartedAt       time.Time `json:"startedAt"`
	DurationSeconds float64   `json:"durationSeconds"`
	Worker          string    `json:"worker,omitempty"`
	// Outcome is confirmed, nacked, rejected, delayed, abandoned or handed-back.
	Outcome string `json:"outcome"`
	Reason  string `json:"reason,omitempty"`
	// Output is nil unless the caller may read payloads.
	Output *Output `json:"output,omitempty"`
	// Log needs the same right. It is nil if the attempt logged nothing, or the flow kept no logs.
	Log *Log `json:"log,omitempty"`
}

// Log is the end of what an attempt printed or logged.
type Log struct {
	// Text replaces bytes that are not UTF-8.
	Text string `json:"text"`
	// Size is the length of the whole log. Cut is set if Text lacks its start.
	Size int64 `json:"size"`
	Cut  bool  `json:"cut,omitempty"`
	// NotKept says why there is no text.
	NotKept string `json:"notKept,omitempty"`
}

// Output is the first KiB of a failed attempt's answer.
type Output struct {
	ContentType string `json:"contentType,omitempty"`
	// Size is the length of the whole answer.
	Size int64 `json:"size"`
	// Text replaces bytes that are not UTF-8. Base64 then encodes the original bytes.
	Text   string `json:"text"`
	Base64 string `json:"base64,omitempty"`
}

// Readable returns an output's text, or a hex dump if it is binary. A few invalid bytes, as from a
// character cut at the size limit, do not make it binary.
func Readable(o *Output) string {
	raw, _ := base64.StdEncoding.DecodeString(o.Base64)
	if len(raw) > 0 && (strings.Contains(o.Text, "\x00") || strings.Count(o.Text, "\uFFFD") > len(raw)/10) {
		return hex.Dump(raw)
	}
	return o.Text
}

// Key counts the unfinished jobs of one key.
type Key struct {
	Key     string `json:"key"`
	Waiting int    `json:"waiting"`
	Running int    `json:"running"`
	// DeadLetter is the sequence of the dead letter that blocks the key, or 0.
	DeadLetter int64 `json:"deadLetter,omitempty"`
	// Failing is set while the key gets only part of the slots, because its jobs keep failing.
	Failing bool `json:"failing,omitempty"`
}

// DeadLetter is a job that failed permanently and waits for a person.
type DeadLetter struct {
	ID           string    `json:"id"`
	Sequence     int64     `json:"sequence"`
	PayloadBytes int       `json:"payloadBytes"`
	Attempts     int       `json:"attempts"`
	Reason       string    `json:"reason"`
	Since        time.Time `json:"since"`
	// Type is as in Job.
	Type string `json:"type,omitempty"`
}

// Page is a part of a list, oldest first.
type Page[T any] struct {
	Items []T `json:"items"`
	// Next is the after of the following page, or 0 at the end. An empty page can have a successor.
	Next int64 `json:"next,omitempty"`
	// Incomplete is set in a list of jobs if spec.results.maxBytes has removed results from the time
	// that it covers. Their jobs are missing, or lack their type, worker and times.
	Incomplete bool `json:"incomplete,omitzero"`
}

// Cancellation is the answer to a cancellation. Its fields are named like those of Job.
type Cancellation struct {
	ID              string `json:"id"`
	Sequence        int64  `json:"sequence"`
	State           string `json:"state"`
	CancelRequested bool   `json:"cancelRequested,omitempty"`
	// HangPolicy is the policy that force applied. HandlerMayStillRun is set for Disconnect.
	HangPolicy         string `json:"hangPolicy,omitempty"`
	HandlerMayStillRun bool   `json:"handlerMayStillRun,omitempty"`
	// Batches counts the job's batches that were cancelled, and ForbiddenBatches those that the caller may not cancel.
	Batches          int `json:"batches,omitzero"`
	ForbiddenBatches int `json:"forbiddenBatches,omitzero"`
}

// BulkCancellation is the answer to the cancellation of one page of jobs.
type BulkCancellation struct {
	Cancelled int   `json:"cancelled"`
	Requested int   `json:"requested"`
	Next      int64 `json:"next,omitempty"`
}

// MaxRetries is how many jobs one request to retry can name.
const MaxRetries = 200

// BulkRetry is the answer to a retry of many jobs.
type BulkRetry struct {
	// Retried counts the jobs that are due now.
	Retried int `json:"retried"`
}

// Retries is the answer to a retry of one page of matching jobs.
type Retries struct {
	Retried int `json:"retried"`
	// Forbidden counts the matches of other owners, which the caller may not retry.
	Forbidden int   `json:"forbidden"`
	Next      int64 `json:"next,omitempty"`
}

// BulkDecision is the answer to a redrive or drop of many dead letters.
type BulkDecision struct {
	// Done were decided by this request, and Gone by somebody else in the meantime.
	Done int64 `json:"done"`
	Gone int64 `json:"gone"`
	// Next is the after of the following request, or 0 at the end.
	Next int64 `json:"next,omitempty"`
}
