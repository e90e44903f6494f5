package flowstate

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// Problem is one thing that is wrong. The zero value means that nothing is.
type Problem struct {
	// Reason is the reason of a condition, or the state of a source.
	Reason string `json:"reason"`
	// Severity may be left empty where it follows from the reason; see Rated.
	Severity v1alpha1.Severity `json:"severity"`
	// Cause and Remedy are clauses without a final period. Commands stand in backquotes.
	Cause  string `json:"cause"`
	Remedy string `json:"remedy,omitempty"`
	Action Action `json:"action,omitzero"`
	Subject
	// AwaitsObject is set if the cause is a missing object that may be applied a moment later.
	AwaitsObject bool `json:"-"`
}

// Subject is the job, key or worker that a problem names.
type Subject struct {
	Job    string `json:"job,omitempty"`
	Key    string `json:"key,omitempty"`
	Worker string `json:"worker,omitempty"`
}

func (p Problem) about(s Subject) Problem {
	p.Subject = s
	return p
}

// New returns a problem whose severity follows from its reason.
func New(reason, cause, remedy string) Problem {
	return Problem{Reason: reason, Cause: cause, Remedy: remedy}.Rated()
}

// Warning returns a problem that needs a person, but does not stop the jobs.
func Warning(reason, cause, remedy string) Problem {
	return Problem{Reason: reason, Severity: v1alpha1.SeverityWarning, Cause: cause, Remedy: remedy}
}

// Found reports whether p is a problem, and not the zero value.
func (p Problem) Found() bool { return p.Reason != "" }

// Message returns the cause and the remedy as one text.
func (p Problem) Message() string {
	if p.Remedy == "" {
		return p.Cause
	}
	return p.Cause + "; " + p.Remedy
}

// Causing returns p with its effect written before its cause.
func (p Problem) Causing(effect string) Problem {
	p.Cause = effect + ": " + cmp.Or(p.Cause, p.Reason)
	return p
}

// AsWarning returns p for an object that works in spite of it.
func (p Problem) AsWarning() Problem {
	p.Severity = v1alpha1.SeverityWarning
	p.AwaitsObject = false
	return p
}

// transient are the reasons that end without a person.
var transient = []string{
	v1alpha1.ReasonPodStarting, v1alpha1.ReasonCertificatePending, v1alpha1.ReasonQueueLoading, v1alpha1.ReasonSuspended,
	v1alpha1.ReasonDeleting, v1alpha1.ReasonWorkersUnready, v1alpha1.ReasonNoActiveProducer, v1alpha1.ReasonProducerSilent,
	v1alpha1.ReasonFlowDeleting, runtimeconfig.SourceNotReporting, v1alpha1.ReasonConnecting, v1alpha1.ReasonConfigurationPending,
}

// Rated returns p with a severity.
func (p Problem) Rated() Problem {
	switch {
	case p.Severity != "" || !p.Found():
	case slices.Contains(transient, p.Reason):
		p.Severity = v1alpha1.SeverityTransient
	default:
		p.Severity = v1alpha1.SeverityError
	}
	return p
}

// List returns the problems that were found, rated and each once.
func List(candidates ...Problem) (list []Problem) {
	for _, p := range candidates {
		p = p.Rated()
		if p.Found() && !slices.Contains(list, p) {
			list = append(list, p)
		}
	}
	return list
}

// Count returns n followed by the words that agree with it.
func Count[N int | int64](n N, one, many string) string {
	if n == 1 {
		return "1 " + one
	}
	return fmt.Sprint(n, " ", many)
}
