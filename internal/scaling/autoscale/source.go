package autoscale

import "fmt"

// Metric is one of the numbers.
type Metric string

const (
	// Backlog is how many jobs wait, those that are delayed for another attempt included.
	Backlog Metric = "backlog"
	// Deferred is how many jobs of Backlog are scheduled for later, or held back by keys or limits.
	// It decides KEDA's activity, and is not served as a metric.
	Deferred Metric = "deferred"
	// InFlight is how many jobs workers hold.
	InFlight Metric = "in_flight"
	// OldestAge is how long the oldest waiting job has waited, in whole seconds.
	OldestAge Metric = "oldest_age_seconds"
	// Desired is how many workers of a pool have a slot for every job that runs or could start, rounded up.
	// What draining workers run is not among them: those are no replicas any more. A flow has none.
	Desired Metric = "desired"
)

// Kind is what a number is about.
type Kind string

const (
	// Flow is a WorkPullingFlow.
	Flow Kind = "flow"
	// Pool is a WorkerPool: the numbers of all of its flows, where a job that several pools could run counts a part for each, and one that
	// waits in a suspended flow none.
	Pool Kind = "pool"
)

// Subject is one flow or pool.
type Subject struct {
	Kind      Kind
	Namespace string
	Name      string
}

func (s Subject) String() string { return fmt.Sprintf("%s %s/%s", s.Kind, s.Namespace, s.Name) }

// UnknownError says that a number cannot be told, and why. It must never be taken for zero.
type UnknownError struct {
	Subject Subject
	Metric  Metric
	// Why is for people.
	Why string
}

func (e *UnknownError) Error() string {
	return fmt.Sprintf("%s of %s is not known: %s", e.Metric, e.Subject, e.Why)
}

// Source tells the numbers as they are now.
type Source interface {
	// Value returns one number. The error is an *UnknownError where it is not known, or too old to be told.
	Value(subject Subject, metric Metric) (int64, error)
	// Changed returns a channel that is closed with the next change of any number.
	Changed() <-chan struct{}
}
