package ledger

import (
	"strings"
	"unicode/utf8"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// CutText bounds a text for people to protocol.MaxReasonBytes of valid UTF-8, on a character boundary. The result shares no
// memory with a longer text.
func CutText(s string) string { return cut(s, protocol.MaxReasonBytes) }

func cut(s string, limit int) string {
	s = strings.ToValidUTF8(s, "\uFFFD")
	if len(s) <= limit {
		return s
	}
	end := limit
	for !utf8.RuneStart(s[end]) {
		end--
	}
	return strings.Clone(s[:end])
}
