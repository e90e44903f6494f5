package waits

import (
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

// Outcome says what became of a member that holds a final step, given its state. It follows the member's name.
func Outcome(state string) string {
	switch state {
	case "dead-lettered":
		return "is a dead letter"
	case "cancelled", "dropped":
		return "was " + state
	}
	return "has an unknown outcome"
}

// ForBatch reports whether a stored job is a final step that has not been released.
func ForBatch(id string, storedAt, notBefore time.Time) bool {
	return strings.HasPrefix(id, FinalStepPrefix) && notBefore.Sub(storedAt) > FinalStepDelay/2
}
