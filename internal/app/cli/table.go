package cli

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/terminal"
)

// table is rows of text, of which the first may be a header. It escapes every cell.
type table [][]string

func (t *table) add(cells ...string) { *t = append(*t, cells) }

// addField adds a name and its value, unless the value is empty.
func (t *table) addField(name, value string) {
	if value != "" {
		t.add(name+":", value)
	}
}

// compact returns a table with a header without the columns that are empty in every row, or nil if
// it has no rows.
func (t table) compact() table {
	if len(t) < 2 {
		return nil
	}
	kept := make(table, len(t))
	for i := range kept {
		kept[i] = make([]string, 0, len(t[0]))
	}
	for column := range t[0] {
		if slices.ContainsFunc(t[1:], func(row []string) bool { return row[column] != "" }) {
			for i, row := range t {
				kept[i] = append(kept[i], row[column])
			}
		}
	}
	return kept
}

// columnGap is the number of spaces between two columns.
const columnGap = 3

// String aligns the columns. text/tabwriter takes several times as long for a list of many jobs.
func (t table) String() string {
	var widths []int
	for _, row := range t {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(terminal.Line(cell)))
		}
	}
	var text strings.Builder
	var line []byte
	for _, row := range t {
		line = line[:0]
		for i, cell := range row {
			cell = terminal.Line(cell)
			line = append(line, cell...)
			line = append(line, strings.Repeat(" ", widths[i]+columnGap-utf8.RuneCountInString(cell))...)
		}
		text.Write(bytes.TrimRight(line, " "))
		text.WriteByte('\n')
	}
	return text.String()
}

// paragraphs joins the blocks that are not empty, with a blank line between them.
func paragraphs(blocks ...string) string {
	return strings.Join(slices.DeleteFunc(blocks, func(block string) bool { return block == "" }), "\n")
}

// inHealthColor colors text if out is a terminal that wants color.
func inHealthColor(out io.Writer, health client.Health, text string) string {
	if !isTerminal(out) || os.Getenv("NO_COLOR") != "" || os.Getenv("TERM") == "dumb" {
		return text
	}
	color := map[client.Health]string{client.HealthOK: "32", client.HealthWarning: "33"}[health]
	return "\x1b[1;" + cmp.Or(color, "31") + "m" + text + "\x1b[0m"
}

// plural returns a number with its noun: "1 job", "2 jobs".
func plural(n int, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// unlessZero formats a value, and returns "" for the zero value.
func unlessZero[T comparable](format string, value T) string {
	var zero T
	if value == zero {
		return ""
	}
	return fmt.Sprintf(format, value)
}

// span rounds a number of seconds for reading.
func span(seconds float64) string {
	const century = 100 * 365 * 24 * 3600 // more would overflow
	d := time.Duration(min(seconds, century) * float64(time.Second))
	if d < time.Second {
		return fmt.Sprint(max(d.Milliseconds(), 0), "ms")
	}
	return duration.HumanDuration(d)
}

// age returns how long ago a time was, or "" for the zero time.
func age(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	return duration.HumanDuration(max(time.Since(at), 0))
}

// moment returns a time along with its distance from now, or "" for the zero time.
func moment(at time.Time) string {
	if at.IsZero() {
		return ""
	}
	distance := age(at) + " ago"
	if wait := time.Until(at); wait > 0 {
		distance = "in " + duration.HumanDuration(wait)
	}
	return at.Local().Format(time.RFC3339) + " (" + distance + ")"
}

func progressText(p client.Progress) string {
	if p == (client.Progress{}) {
		return ""
	}
	return strings.TrimSpace(fmt.Sprintf("%.0f%% %s", p.Percent, p.Message))
}
