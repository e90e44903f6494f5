package rows

import (
	"bytes"
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
)

// The delimiter and the header are detected in this much of a file.
const (
	sampleLines = 30
	sampleBytes = 1 << 20
)

var (
	// separatorLine is how a file tells Excel its delimiter.
	separatorLine = regexp.MustCompile(`(?i)^"?sep=([,;:|\t ])"?[,;\t]*$`)
	number        = regexp.MustCompile(`^\s*-?\d[\d.,]*\s*$`)

	errUnclearHeader = errors.New("it is unclear whether this line has the names of the columns; " +
		"say which line has them with --header-line, and if needed add --delimiter")
)

// detectLayout completes the options' Delimiter and HeaderLine, and leaves the lines from the header
// on unread. With an error, HeaderLine is the line that it is about.
func detectLayout(lines *lineReader, options *Options) error {
	wanted := sampleLines
	if options.Delimiter != 0 && options.HeaderLine != 0 {
		wanted = 1
	}
	var sample []line
	for size := 0; len(sample) < wanted && size < sampleBytes; {
		next := lines.next
		if len(sample) == 0 {
			next = lines.nextFilled
		}
		l, err := next()
		if errors.Is(err, io.EOF) && len(sample) > 0 {
			break
		} else if err != nil {
			options.HeaderLine = l.number
			return err
		}
		if match := separatorLine.FindSubmatch(l.text); match != nil && len(sample) == 0 {
			if options.Delimiter == 0 {
				options.Delimiter = rune(match[1][0])
			}
		} else if l.number >= options.HeaderLine {
			sample, size = append(sample, l), size+len(l.text)
		}
	}
	if options.Delimiter == 0 {
		options.Delimiter = detectDelimiter(sample)
	}
	var err error
	if options.HeaderLine == 0 {
		options.HeaderLine, err = detectHeader(sample, options.Delimiter)
	}
	lines.unread = slices.DeleteFunc(sample, func(l line) bool { return l.number < options.HeaderLine })
	return err
}

// detectDelimiter returns the delimiter that splits the most records into the same number of cells.
func detectDelimiter(sample []line) rune {
	best, bestCount, bestCells := ',', 0, 0
	for _, delimiter := range ",;\t|" {
		records := slices.DeleteFunc(parseRecords(sample, delimiter), record.isMisquoted)
		split := slices.DeleteFunc(slices.Clone(records), func(r record) bool { return len(r.cells) < 2 })
		// A few split records are values of a single column, unless they follow a long title.
		if len(split) == 0 || 2*len(split) <= len(records) && len(records[len(records)-1].cells) < 2 {
			continue
		}
		cells, count := mostCommon(split, func(r record) int { return len(r.cells) })
		if count > bestCount || count == bestCount && cells > bestCells {
			best, bestCount, bestCells = delimiter, count, cells
		}
	}
	return best
}

func (r record) isMisquoted() bool {
	return errors.Is(r.err, errBareQuote) || errors.Is(r.err, errOpenQuote)
}

// mostCommon returns the most common measure of the records, the largest of several, and its count.
func mostCommon(records []record, measure func(record) int) (value, count int) {
	counts := map[int]int{}
	for _, r := range records {
		m := measure(r)
		if counts[m]++; counts[m] > count || counts[m] == count && m > value {
			value, count = m, counts[m]
		}
	}
	return value, count
}

// detectHeader returns the line of the first record that is not a title. A title has one cell with
// text, or fewer than half as many as the table has columns.
func detectHeader(sample []line, delimiter rune) (int, error) {
	records := parseRecords(sample, delimiter)
	if len(records) == 0 {
		return 0, nil
	}
	table := slices.DeleteFunc(slices.Clone(records), func(r record) bool { return r.width() < 2 || r.isMisquoted() })
	if len(table) == 0 || 2*len(table) <= len(records) && records[len(records)-1].width() < 2 {
		// Only a gap sets a title apart from a single column.
		first := records[0]
		gap := len(records) > 2 && records[1].line > first.line+1 && records[2].line == records[1].line+1
		if gap && first.width() == 1 || first.err == nil && number.MatchString(first.cells[0]) {
			return first.line, errUnclearHeader
		}
		return first.line, nil
	}
	width, _ := mostCommon(table, record.width)
	at := slices.IndexFunc(records, func(r record) bool {
		filled := len(slices.DeleteFunc(slices.Clone(r.cells), isBlank))
		return r.isMisquoted() && bytes.ContainsRune(sample[r.line-sample[0].number].text, delimiter) ||
			r.width() >= width || filled > 1 && 2*filled >= width
	})
	header := records[at]
	isData := func(cell string) bool { return number.MatchString(cell) || strings.HasPrefix(cell, " ") }
	if header.err == nil && (header.width() < width || number.MatchString(header.cells[0]) ||
		at > 0 && (at == len(records)-1 || slices.ContainsFunc(header.cells[:width], isData))) {
		return header.line, errUnclearHeader
	}
	return header.line, nil
}
