package textenc

import (
	"fmt"
	"strings"
)

// Shorten leaves out the middle of a long message that quotes an input. The place and the remedy
// are at its ends.
func Shorten(text string) string {
	const limit, kept = 1000, 400
	if len(text) <= limit {
		return text
	}
	start := strings.ToValidUTF8(text[:kept], "")
	end := strings.ToValidUTF8(text[len(text)-kept:], "")
	return fmt.Sprintf("%s[... %d bytes ...]%s", start, len(text)-len(start)-len(end), end)
}
