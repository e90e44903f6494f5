// Package jobtext words what the command line and the console say about a job. Its functions are
// pure, and their callers escape the text.
package jobtext

import (
	"regexp"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/redact"
)

// HiddenPrefixes precede every exception and rejection of an SDK, so they tell a reader nothing.
var HiddenPrefixes = []string{"the handler answered 500; response: ", "the handler answered 422; response: "}

var (
	leadingStatus = regexp.MustCompile(`^(` + strings.Join(HiddenPrefixes, "|") + `)`)
	quotedStatus  = regexp.MustCompile(`"(` + strings.Join(HiddenPrefixes, "|") + `)`)
	// plainStatus does not match a cause that matters more than the response, such as a timeout.
	plainStatus = regexp.MustCompile(`^the (handler answered|command exited with code) \d+($| \(the task declares)`)
)

// isRedacted reports whether a reason lacks the handler's text. Its status is then worth showing.
func isRedacted(reason string) bool { return strings.HasSuffix(reason, redact.Notice) }

// Failure returns a reason with the handler's own message first.
func Failure(reason string) string {
	if isRedacted(reason) {
		return reason
	}
	if message := Group(reason); message != reason {
		return message
	}
	status := protocol.WithoutResponse(reason)
	if message, found := strings.CutPrefix(reason, status+"; response: "); found && plainStatus.MatchString(status) {
		return message + "; " + status
	}
	return reason
}

// Group returns the reason of a group of dead letters. It only removes a prefix, so that --group can
// take the result.
func Group(reason string) string {
	if isRedacted(reason) {
		return reason
	}
	return leadingStatus.ReplaceAllString(reason, "")
}

// Warning does the same for the reason that a producer's warning quotes.
func Warning(warning string) string { return quotedStatus.ReplaceAllString(warning, `"`) }
