package flowstate

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// ToAPI returns p as an entry of status.problems.
func (p Problem) ToAPI() v1alpha1.Problem {
	return v1alpha1.Problem{Reason: p.Reason, Severity: p.Severity, Cause: p.Cause, Remedy: p.Remedy}
}

// FromAPI is the reverse of ToAPI.
func FromAPI(p v1alpha1.Problem) Problem {
	return Problem{Reason: p.Reason, Severity: p.Severity, Cause: p.Cause, Remedy: p.Remedy}
}

// ShownBy reports whether a condition's message was made from p.
func (p Problem) ShownBy(c metav1.Condition) bool { return strings.Contains(c.Message, p.Message()) }

// OfStatus returns the problems in the status of a flow or a pool.
func OfStatus(conditions []metav1.Condition, recorded []v1alpha1.Problem) []Problem {
	var problems []Problem
	for _, entry := range recorded {
		// After a rollback, the operator changes the conditions and leaves status.problems behind.
		if p := FromAPI(entry); slices.ContainsFunc(conditions, p.ShownBy) {
			problems = append(problems, p)
		}
	}
	unexplained := slices.DeleteFunc(slices.Clone(conditions), func(c metav1.Condition) bool {
		return slices.ContainsFunc(problems, func(p Problem) bool { return p.ShownBy(c) })
	})
	return List(append(ofReleasedConditions(unexplained), problems...)...)
}
