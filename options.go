package workpulling

import (
	"cmp"
	"maps"
	"time"

	"github.com/workpulling/workpulling/internal/runtime/settings"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// JobOptions say when a job runs. With the zero value it runs as soon as possible.
//
// The options travel as headers, such as "workpulling-key", and replace headers of those names. An
// invalid one is ErrInvalid. A producer that does not support them is ErrUnsupported.
type JobOptions struct {
	// NotBefore is the earliest start. Delay sets it relative to the job's arrival at the producer.
	// Set at most one of them, at most 3650 days ahead.
	NotBefore time.Time
	Delay     time.Duration
	// Expires is when a job that has not started becomes a dead letter. ExpiresIn sets it relative to
	// the job's arrival. Set at most one of them.
	Expires   time.Time
	ExpiresIn time.Duration
	Priority  Priority
	// Key groups jobs, such as those of one tenant, in at most 256 bytes. Keys take turns, and
	// ProducerOptions.Keys can limit and order the jobs of each.
	Key string
}

// Priority is a job's share of the workers when jobs compete. The empty one is PriorityNormal.
type Priority string

// The priorities are served in the ratio 16 to 4 to 1.
const (
	PriorityHigh   Priority = "high"
	PriorityNormal Priority = "normal"
	PriorityLow    Priority = "low"
)

// addTo returns a copy of the headers with the options.
func (o JobOptions) addTo(headers map[string]string) map[string]string {
	if o == (JobOptions{}) {
		return maps.Clone(headers)
	}
	all := make(map[string]string, len(headers)+2)
	maps.Copy(all, headers)
	set := func(key, value string) {
		if value != "" {
			all[key] = value
		}
	}
	set(protocol.HeaderNotBefore, timeText(o.NotBefore))
	set(protocol.HeaderDelay, durationText(o.Delay))
	// If both are set, the producer refuses the joined text and names the option.
	set(protocol.HeaderExpires, timeText(o.Expires)+durationText(o.ExpiresIn))
	set(protocol.HeaderPriority, string(o.Priority))
	set(protocol.HeaderKey, o.Key)
	return all
}

func timeText(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return at.UTC().Format(time.RFC3339Nano)
}

func durationText(d time.Duration) string {
	if d == 0 {
		return ""
	}
	return d.String()
}

// Dispatch is a policy for choosing the worker of the next job. Workers with a free slot go first.
type Dispatch = delivery.Dispatch

const (
	// DispatchRoundRobin gives the workers one job each, in turn.
	DispatchRoundRobin = delivery.RoundRobin
	// DispatchLeastOutstanding chooses the worker that holds the fewest jobs.
	DispatchLeastOutstanding = delivery.LeastOutstanding
	// DispatchBatched gives up to 64 waiting jobs in each turn. It saves CPU when many workers run
	// very short jobs.
	DispatchBatched = delivery.Batched
)

// KeyOptions limit the jobs that share a JobOptions.Key.
type KeyOptions struct {
	// MaxConcurrency is the most jobs of one key that run at once (0 for no limit).
	MaxConcurrency int
	// MaxJobs is the most unfinished jobs of one key (0 for no limit). A further one is refused with a
	// *BackPressureError that names the key.
	MaxJobs int
	// StrictOrder runs the jobs of a key one at a time, in the order in which they were stored. A dead
	// letter then blocks its key, unless SkipDeadLetters is set.
	StrictOrder, SkipDeadLetters bool
}

// LimitOptions limit a whole flow. Zero means no limit.
type LimitOptions struct {
	// StartsPerSecond is how many handlers may start each second. It may be below 1.
	StartsPerSecond float64
	// MaxConcurrency is the most jobs that run at once.
	MaxConcurrency int
}

// ResultOptions say which results a flow keeps. The zero value keeps none.
type ResultOptions struct {
	// Retention is how long a result is kept. It must be set to keep any.
	Retention time.Duration
	// MaxBytes bounds all results together (128 MiB), each with 512 bytes of overhead. The oldest
	// are removed first.
	MaxBytes int64
	// MaxResultBytes bounds one result (1 MiB; at most 8 MiB).
	MaxResultBytes int
}

func (o ResultOptions) bounds() queue.ResultBounds {
	if o.Retention <= 0 {
		return queue.ResultBounds{}
	}
	return queue.ResultBounds{MaxAge: o.Retention, MaxBytes: cmp.Or(o.MaxBytes, settings.DefaultTotalResultBytes)}
}
