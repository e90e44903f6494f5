package ours

import (
	"strconv"
	"time"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/test/bench/internal/trial"
)

// Mix says which scheduling options the jobs of a trial have. The empty one is none.
type Mix string

const (
	// Keys gives each job one of three priorities and one of 10,000 keys.
	Keys Mix = "keys"
	// Headers gives each job two ordinary headers of the size that Keys adds, and no options.
	Headers Mix = "headers"
	// DistinctKeys gives each job a key of its own, in a flow with strict ordering.
	DistinctKeys Mix = "distinct-keys"
	// Scheduled makes the jobs of a backlog due after it is filled, in shuffled order.
	Scheduled Mix = "scheduled"
)

// scheduledHold is how long each job of a backlog postpones the first due time. It is longer than a
// job takes to be stored.
const scheduledHold = 40 * time.Microsecond

func (m Mix) settings() string {
	switch m {
	case Keys:
		return "jobs have three priorities and 10,000 keys"
	case Headers:
		return "jobs have two ordinary headers and no options"
	case DistinctKeys:
		return "each job has its own key, with strict ordering"
	default:
		return "jobs are due after the fill, in shuffled order"
	}
}

// options returns the function that gives a job its options or headers.
func (m Mix) options(s *trial.Stage) func(job *workpulling.Job, number uint64) {
	priorities := []workpulling.Priority{workpulling.PriorityHigh, workpulling.PriorityNormal, workpulling.PriorityLow}
	hold := time.Duration(s.Backlog) * scheduledHold
	first := time.Now().Add(hold)
	return func(job *workpulling.Job, number uint64) {
		options := &job.Options
		shuffled := number * 0x9e3779b97f4a7c15 >> 16
		switch m {
		case Keys:
			options.Key, options.Priority = "tenant-"+strconv.FormatUint(shuffled%10_000, 10), priorities[number%3]
		case Headers:
			job.Headers = map[string]string{"application-key": "tenant-" + strconv.FormatUint(shuffled%10_000, 10), "application-priority": "normal"}
		case DistinctKeys:
			options.Key = "tenant-" + strconv.FormatUint(number, 10)
		case Scheduled:
			options.NotBefore = first.Add(time.Duration(shuffled) % (hold/4 + 1))
		}
	}
}
