package flowstate

import (
	"crypto/sha256"
	"encoding/hex"
	"fmt"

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

// HashConditions returns the value of status.conditionsHash. It is empty without problems, because an
// older CRD drops it, and each reconcile of a healthy object would patch it.
func HashConditions(conditions []metav1.Condition, problems []v1alpha1.Problem) string {
	if len(problems) == 0 {
		return ""
	}
	var text []byte
	for _, c := range conditions {
		text = fmt.Appendf(text, "%q%q%q%q", c.Type, c.Status, c.Reason, c.Message)
	}
	sum := sha256.Sum256(text)
	return hex.EncodeToString(sum[:8])
}

// OfFlow returns the problems in the status of a flow.
func OfFlow(s *v1alpha1.WorkPullingFlowStatus) []Problem {
	return ofStatus(s.Conditions, s.Problems, s.ConditionsHash, ofReleasedConditions)
}

// OfPool returns the problems in the status of a pool.
func OfPool(s *v1alpha1.WorkerPoolStatus) []Problem {
	return ofStatus(s.Conditions, s.Problems, s.ConditionsHash, ofReleasedConditions)
}

// OfSource returns the problems in the status of a source. Those that leave it ready are warnings.
func OfSource(s *v1alpha1.JobSourceStatus) []Problem {
	return ofStatus(s.Conditions, s.Problems, s.ConditionsHash, ofReleasedSourceConditions)
}

func ofStatus(conditions []metav1.Condition, recorded []v1alpha1.Problem, hash string, released conditionReader) []Problem {
	var problems []Problem
	for _, entry := range recorded {
		problems = append(problems, FromAPI(entry))
	}
	if hash == "" || hash != HashConditions(conditions, recorded) {
		return ofReleasedStatus(conditions, problems, released)
	}
	return List(problems...)
}
