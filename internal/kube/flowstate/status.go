package flowstate

import (
	"github.com/workpulling/workpulling/api/v1alpha1"
)

// ToAPI returns p as an entry of status.problems, which has no Action.
func (p Problem) ToAPI() v1alpha1.Problem {
	return v1alpha1.Problem{Reason: p.Reason, Severity: p.Severity, Cause: p.Cause, Remedy: p.Remedy, Job: p.Job, Key: p.Key, Worker: p.Worker}
}

// FromAPI is the reverse of ToAPI.
func FromAPI(p v1alpha1.Problem) Problem {
	return Problem{Reason: p.Reason, Severity: p.Severity, Cause: p.Cause, Remedy: p.Remedy, Subject: Subject{p.Job, p.Key, p.Worker}}
}

// OfStatus returns the problems in status.problems of a flow, pool or source.
func OfStatus(recorded []v1alpha1.Problem) []Problem {
	problems := make([]Problem, len(recorded))
	for i, entry := range recorded {
		problems[i] = FromAPI(entry)
	}
	return List(problems...)
}
