// Package shell keeps users' text as text in the commands that messages suggest.
package shell

import "strings"

// Quote returns text as one word of a POSIX shell.
func Quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
