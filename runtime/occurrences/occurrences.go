// Package occurrences is the contract between a producer and the runner of its schedules. An occurrence
// is a job that a schedule stores. The package keeps the cron parser and the zone data out of the Go API.
package occurrences

import (
	"context"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Prefix starts the id of every occurrence. A producer refuses it from submitters.
const Prefix = "||schedule|"

// ID returns the id of one of a schedule's jobs.
func ID(schedule, suffix string) string { return Prefix + schedule + "|" + suffix }

// Reserved reports whether an id is that of an occurrence.
func Reserved(id string) bool { return strings.HasPrefix(id, Prefix) }

// Counts counts the occurrences that this process has stored, and all that are unfinished.
type Counts struct{ Stored, Unfinished int }

// Flow is a producer's state as it concerns one schedule.
type Flow struct {
	Epoch          queue.Epoch
	Open, Dispatch bool
	// Redrives counts those of the whole flow. A redriven job may end between two observations.
	Redrives int
	// Unfinished is the schedule's newest unfinished job, which may be a redriven one, or the zero value.
	Unfinished queue.JobRef
	// Running is set if a worker runs that job, or may still claim it after a restart.
	Running bool
}

// Job is what a queue knows of an occurrence. The zero value means that it does not know the id.
type Job struct {
	Status string
	// StartedAt is the start of the successful attempt, if that is known.
	StartedAt time.Time
}

// Producer is the part of a producer that schedules use.
type Producer interface {
	// Observe reads only memory. It waits for the queue to be loaded.
	Observe(ctx context.Context, schedule string) (Flow, error)
	// Store stores a job without acknowledging it, so the queue keeps its id and outcome until Acknowledge.
	Store(ctx context.Context, job protocol.Job) error
	// Find returns an error while an earlier Store may still take effect.
	Find(ctx context.Context, id string) (Job, error)
	// Acknowledge can be repeated, and ignores an unknown id.
	Acknowledge(ctx context.Context, epoch queue.Epoch, id string) error
	// CancelUnlessRunning does not wait until the cancellation is durable.
	CancelUnlessRunning(ctx context.Context, ref queue.JobRef, audit string) error
	// These are the methods of queue.FeatureQueue.
	ListMetadata(ctx context.Context, after, before string, limit int) ([]queue.Metadata, error)
	WriteMetadata(ctx context.Context, epoch queue.Epoch, changes []queue.Metadata, callbacks []queue.Callback) error
}
