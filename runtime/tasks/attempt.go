// Package tasks counts the attempts of a flow by task, in bounded memory. A task is a job's
// CloudEvents type. The package reads no clock and does no I/O.
package tasks

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Attempt is a run of a job that has ended.
type Attempt struct {
	queue.JobRef
	// Type is empty for a job without one. TypeUnknown is set if an earlier producer dispatched the job.
	Type        string
	TypeUnknown bool
	HasKey      bool
	Worker      string
	Outcome     protocol.Outcome
	// Duration is 0 if it is unknown.
	Duration time.Duration
	// Wait is how long the job was due before its first attempt. It is NoWait for any later attempt.
	Wait time.Duration
}

// NoWait marks an attempt whose wait is not measured.
const NoWait time.Duration = -1
