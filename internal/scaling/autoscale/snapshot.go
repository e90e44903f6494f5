package autoscale

import (
	"fmt"

	"k8s.io/apimachinery/pkg/types"
)

// Numbers are those of one flow or pool.
type Numbers struct {
	// UID tells an object from an earlier one of the same name.
	UID types.UID
	// Backlog, InFlight, OldestAge (in seconds) and Desired are the metrics of these names; all are 0 where they are not known.
	// Desired alone is known if only some of a pool's flows are, and they need more workers than it has.
	Backlog, InFlight, OldestAge, Desired int64
	// Deferred is the part of Backlog that no worker could start now or shortly.
	Deferred int64
	// Part is not sent to the scaler.
	Part
	// Unknown is why the numbers are not known; empty where they are.
	Unknown string
	// Unheard says of numbers that are not known that no report has come since this operator leads, so that what the leader before it knew may
	// still hold.
	Unheard bool
}

// Part is a pool's part of its flows' demand. Desired covers its three counts.
type Part struct {
	// Runnable counts the jobs that could start, Held the slots for the jobs that the pool's replicas
	// hold, and Claimed those that it would take over from pools of a lower preference.
	Runnable, Held, Claimed int64
	// Failing counts those of the three that are for flows in an outage. They keep workers, but add none.
	Failing int64
	// Finishing counts the jobs that run on draining workers. Desired covers them only in a rollout.
	Finishing int64
	// Sharing says how other pools affect the part, or is empty.
	Sharing string
	// Outranked says that one of them has a higher preference, and Outranks that one has a lower.
	Outranked, Outranks bool
}

// Snapshot holds the numbers of all flows and pools at one moment.
type Snapshot map[Subject]Numbers

// Value returns one number; its error is an *UnknownError.
func (s Snapshot) Value(subject Subject, metric Metric) (int64, error) {
	numbers, found := s[subject]
	if !found {
		return 0, &UnknownError{subject, metric, fmt.Sprintf("there is no such %s, or this operator does not watch its namespace", subject.Kind)}
	}
	return numbers.Value(subject, metric)
}

// Value returns one number of subject; its error is an *UnknownError.
func (n Numbers) Value(subject Subject, metric Metric) (int64, error) {
	if grows := metric == Desired && n.Desired > 0; n.Unknown != "" && !grows {
		return 0, &UnknownError{subject, metric, n.Unknown}
	}
	switch {
	case metric == Backlog:
		return n.Backlog, nil
	case metric == Deferred:
		return n.Deferred, nil
	case metric == InFlight:
		return n.InFlight, nil
	case metric == OldestAge:
		return n.OldestAge, nil
	case metric == Desired && subject.Kind == Pool:
		return n.Desired, nil
	}
	return 0, &UnknownError{subject, metric, fmt.Sprintf("a %s has no metric of that name", subject.Kind)}
}
