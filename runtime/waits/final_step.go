package waits

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// A batch's final step is an ordinary job with a reserved id. It has protocol.Schedule.Held until its release.
const (
	FinalStepPrefix = protocol.FinalStepPrefix
	// FinalStepHeader tells the handler of a final step the id of its batch.
	FinalStepHeader = "ce-workpullingafter"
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
