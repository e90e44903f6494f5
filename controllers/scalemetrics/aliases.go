package scalemetrics

import "github.com/workpulling/workpulling/internal/scaling/autoscale"

// The types that the operator shares with the scaler.
type (
	// Metric names one of the numbers.
	Metric = autoscale.Metric
	// Kind says whether a number is about a flow or a pool.
	Kind = autoscale.Kind
	// Subject is one flow or pool.
	Subject = autoscale.Subject
	// Numbers are the numbers of one flow or pool.
	Numbers = autoscale.Numbers
	// Snapshot holds the numbers of all flows and pools at one moment.
	Snapshot = autoscale.Snapshot
	// Source returns the current numbers.
	Source = autoscale.Source
	// UnknownError says why a number is not known. It must never be taken for zero.
	UnknownError = autoscale.UnknownError
	// Signal notifies any number of waiters of a change. The zero value is ready.
	Signal = autoscale.Signal
)

// The metrics and the kinds of subject.
const (
	Backlog   = autoscale.Backlog
	InFlight  = autoscale.InFlight
	OldestAge = autoscale.OldestAge
	Desired   = autoscale.Desired

	Flow = autoscale.Flow
	Pool = autoscale.Pool
)
