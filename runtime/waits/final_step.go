package waits

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

// A batch's final step is stored as an ordinary job with a long delay, which the producer ends. Its id
// and that delay identify it.
const (
	// FinalStepPrefix and the id of a batch make the id of its final step.
	FinalStepPrefix = "|then|"
	// FinalStepHeader tells the handler of a final step the id of its batch.
	FinalStepHeader = "ce-workpullingafter"
	// FinalStepDelay is the longest that a job can have.
	FinalStepDelay = 3650 * 24 * time.Hour
)

// IsFinalStep reports whether a job's id is that of a final step.
func IsFinalStep(id string) bool { return strings.HasPrefix(id, FinalStepPrefix) }

// HoldCause says why a final step is held: because of a member in a state, or of surplus members that its
// submitter has not sent, or both. The member's id can be empty.
func HoldCause(member, state string, surplus int64) string {
	var causes []string
	if state != "" {
		subject := "a job of its batch"
		if member != "" {
			subject = fmt.Sprintf("job %q", member)
		}
		outcomes := map[string]string{"dead-lettered": "is a dead letter", "cancelled": "was cancelled", "dropped": "was dropped"}
		causes = append(causes, subject+" "+cmp.Or(outcomes[state], "has an unknown outcome"))
	}
	if surplus > 0 {
		causes = append(causes, fmt.Sprintf("the last run of its submitter did not repeat %d of the batch's jobs, "+
			"so an item whose arguments differ between runs may count twice", surplus))
	}
	return strings.Join(causes, ", and ")
}

// ForBatch reports whether a stored job is a final step that has not been released.
func ForBatch(id string, storedAt, notBefore time.Time) bool {
	return IsFinalStep(id) && notBefore.Sub(storedAt) > FinalStepDelay/2
}
