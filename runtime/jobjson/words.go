package jobjson

import "fmt"

// StateRetrying is no state of a job, but selects the unfinished jobs that have failed.
const StateRetrying = "retrying"

// StateHeld is no state of a job either, but selects the final steps that wait for a person.
const StateHeld = StepHeld

// StateFailed selects the dead letters, and is their state in the SDKs and in the CLI's tables.
const StateFailed = "failed"

// words has the values of the API that text for people calls by another word.
var words = map[string]string{"stored": "unfinished", "confirmed": "succeeded", "closed": "running", "nacked": "failed"}

// Word returns what text for people calls the state of a job or a batch, or an attempt's outcome.
func Word(value string) string {
	if word, ok := words[value]; ok {
		return word
	}
	return value
}

// CanonicalState returns the API's name of a state that a caller gave.
func CanonicalState(state string) string {
	switch state {
	case "unfinished":
		return "stored"
	case "succeeded":
		return "confirmed"
	case StateFailed:
		return "dead-lettered"
	}
	return state
}

// LostResultsAdvice says how to get lost results. The rows need new ids, because a job that has
// succeeded is neither repeated nor replaced.
const LostResultsAdvice = "Raise that limit in the flow's spec.results (maxResultBytes, maxBytes or retentionSeconds). " +
	"Then submit those rows with a new --batch-id, so that they run again. Leave out the rows that were erased."

// LostResultsOfStepAdvice is LostResultsAdvice for a batch with a final step, which takes no other jobs.
const LostResultsOfStepAdvice = "A final step that reads the results fails without them. " +
	"Correct what those jobs return, or raise the limits in the flow's spec.results. Then cancel the batch, and submit it again."

// CorrectionAdvice says how to replace one member of a fan-out.
const CorrectionAdvice = "To correct a job, submit it from an SDK with its full id and the option replace, or use Edit and submit again on a dead letter's page in the console."

// IncompleteList explains Page.Incomplete.
const IncompleteList = "This list may be incomplete: results were removed early, so older succeeded jobs can be missing. " +
	"To keep more, raise the flow's spec.results.maxBytes."

// LostResults describes the results that a batch has lost, or returns "".
func LostResults(b Batch) string {
	r := b.Results
	if r.Dropped+r.Removed == 0 {
		return ""
	}
	text := fmt.Sprintf("%d: %d dropped, %d evicted, expired or erased", r.Dropped+r.Removed, r.Dropped, r.Removed)
	if r.Checked < b.Counts.Confirmed {
		text += fmt.Sprintf(" (among the first %d)", r.Checked)
	}
	return text
}
