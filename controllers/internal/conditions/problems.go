package conditions

import (
	"cmp"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// maxRemedy leaves room in a message for the start of the cause.
const maxRemedy = maxMessage * 3 / 4

// FalseBecause builds a Condition that a problem keeps from holding.
func FalseBecause(kind string, p flowstate.Problem) Condition {
	return False(kind, p.Reason, "").Showing(p)
}

// TrueWith builds a Condition that holds and reports a problem.
func TrueWith(kind string, p flowstate.Problem) Condition { return True(kind, p.Reason, "").Showing(p) }

// Showing returns c with the message of p. A long cause is cut, so that the remedy fits.
func (c Condition) Showing(p flowstate.Problem) Condition {
	p.Remedy = truncate(p.Remedy, maxRemedy)
	p.Cause = truncate(cmp.Or(p.Cause, p.Reason), maxMessage-len("; ")-len(p.Remedy))
	if max(len(p.Job), len(p.Key), len(p.Worker)) > maxMessage {
		p.Subject = flowstate.Subject{} // a cut name would be that of something else
	}
	c.Problem, c.Message = p.Rated(), p.Message()
	return c
}

// AsProblem returns the problem of a condition that is in its bad state.
func (c Condition) AsProblem() flowstate.Problem {
	return cmp.Or(c.Problem, flowstate.New(c.Reason, Truncate(cmp.Or(c.Message, c.Reason)), ""))
}

// Problems returns status.problems: why the object is not ready, and the problems of the other
// conditions in their order. Each reason stands once for a job, key or worker.
func Problems(ready Condition, others ...Condition) (list []v1alpha1.Problem) {
	if ready.Status != metav1.ConditionTrue {
		list = append(list, ready.AsProblem().ToAPI())
	}
	for _, c := range append(others, ready) {
		listed := slices.ContainsFunc(list, func(p v1alpha1.Problem) bool {
			return p.Reason == c.Problem.Reason && flowstate.FromAPI(p).Subject == c.Problem.Subject
		})
		if c.Problem.Found() && !listed {
			list = append(list, c.Problem.ToAPI())
		}
	}
	return list
}

// Find returns a condition of a status as it was built.
func Find(list []metav1.Condition, problems []v1alpha1.Problem, kind string) (Condition, bool) {
	found := meta.FindStatusCondition(list, kind)
	if found == nil {
		return Condition{}, false
	}
	c := Condition{Type: kind, Status: found.Status, Reason: found.Reason, Message: found.Message}
	for _, entry := range problems {
		if p := flowstate.FromAPI(entry); p.Message() == found.Message {
			c.Problem = p
			break
		}
	}
	return c, true
}
