package protocol

import (
	"fmt"
	"regexp"
	"strings"
)

const responseMarker = "; response: "

const (
	// maxExcerptRunes is how much of a handler's message appears in a reason.
	maxExcerptRunes = 200
	// maxMissingRightRunes holds such a message with the longest names, and leaves room in a reason.
	maxMissingRightRunes = 900
)

// missingRight matches a producer's refusal, and the error of an SDK without a token. The SDKs have
// the same pattern.
var missingRight = regexp.MustCompile(`workpullingflows/jobs|jobsMaySubmit`)

// ClipExcerpt cuts a handler's message for WithResponse. One about a missing right may be longer,
// because its remedy is at its end.
func ClipExcerpt(message string) string {
	limit := maxExcerptRunes
	if len(message) > limit && missingRight.MatchString(message) {
		limit = maxMissingRightRunes
	}
	return fmt.Sprintf("%.*s", limit, message)
}

// WithResponse appends an excerpt of a handler's response body to the reason of a failure.
func WithResponse(reason, excerpt string) string {
	if excerpt == "" {
		return reason
	}
	return reason + responseMarker + excerpt
}

var statusBeforeResponse = regexp.MustCompile(`the handler answered \d{3}` + responseMarker)

// HandlersOwnText removes the status from a reason that has a response. What the flow has added before it stays.
func HandlersOwnText(reason string) string {
	if span := statusBeforeResponse.FindStringIndex(reason); span != nil {
		return reason[:span[0]] + reason[span[1]:]
	}
	return reason
}

// WithoutResponse removes what WithResponse appended. Logs and conditions use it, because a
// response may quote the payload.
func WithoutResponse(reason string) string {
	reason, _, _ = strings.Cut(reason, responseMarker)
	return reason
}
