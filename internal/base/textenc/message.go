package textenc

import (
	"fmt"
	"strings"
	"unicode"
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

// Printable returns text as valid UTF-8 on one line, with a space for each character that could control a terminal.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return ' '
	}, text)
}
