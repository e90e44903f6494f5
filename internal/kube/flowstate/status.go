package flowstate

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// ToAPI returns p as an entry of status.problems.
func (p Problem) ToAPI() v1alpha1.Problem {
	return v1alpha1.Problem{Reason: p.Reason, Severity: p.Severity, Cause: p.Cause, Remedy: p.Remedy, Job: p.Job, Key: p.Key, Worker: p.Worker}
}

// FromAPI is the reverse of ToAPI.
func FromAPI(p v1alpha1.Problem) Problem {
	return Problem{Reason: p.Reason, Severity: p.Severity, Cause: p.Cause, Remedy: p.Remedy, Subject: Subject{p.Job, p.Key, p.Worker}}
}

// ShownBy reports whether a condition's message was made from p.
func (p Problem) ShownBy(c metav1.Condition) bool { return strings.Contains(c.Message, p.Message()) }

// HashConditions returns the value of status.conditionsHash.
func HashConditions(conditions []metav1.Condition) string {
	var text []byte
	for _, c := range conditions {
		text = fmt.Appendf(text, "%q%q%q%q", c.Type, c.Status, c.Reason, c.Message)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// OfFlow returns the problems in the status of a flow.
func OfFlow(s *v1alpha1.WorkPullingFlowStatus) []Problem {
	return ofStatus(s.Conditions, s.Problems, s.ConditionsHash == HashConditions(s.Conditions))
}

// OfStatus returns the problems in a status that has no hash of its conditions, such as a pool's.
func OfStatus(conditions []metav1.Condition, recorded []v1alpha1.Problem) []Problem {
	return ofStatus(conditions, recorded, false)
}

func ofStatus(conditions []metav1.Condition, recorded []v1alpha1.Problem, current bool) []Problem {
	var problems []Problem
	for _, entry := range recorded {
		// After a rollback, the operator changes the conditions and leaves status.problems behind.
		if p := FromAPI(entry); current || slices.ContainsFunc(conditions, p.ShownBy) {
			problems = append(problems, p)
		}
	}
	unexplained := slices.DeleteFunc(slices.Clone(conditions), func(c metav1.Condition) bool {
		return slices.ContainsFunc(problems, func(p Problem) bool { return p.ShownBy(c) })
	})
	return List(append(ofReleasedConditions(unexplained), problems...)...)
}
