package rows

import (
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// maxRecordLines bounds how far a quote that is never closed makes the parser read ahead.
const maxRecordLines = 200_000

// maxNameBytes bounds the name of a column, which each payload repeats.
const maxNameBytes = 64 << 10

var (
	errOpenQuote = errors.New(`a quoted cell does not end with a quote before the delimiter; write a quote within a cell as "", or add --quotes none`)
	errBareQuote = errors.New(`a cell has a quote and does not start with one; put the cell in quotes and write its own quotes as "", or add --quotes none`)
	errLongCell  = fmt.Errorf("a quoted cell does not end within %d lines and %d MiB; close or shorten it", maxRecordLines, protocol.MaxPayloadBytes>>20)

	errUnclearQuotes = errors.New("it is unclear whether the quotes enclose a cell or are text; add --quotes csv or --quotes none")
)

// layout says how to split a file into records.
type layout struct {
	// line is where the table starts.
	line      int
	delimiter rune
	quotes    Quotes
	// spaced is set if the spaces after a delimiter are not data.
	spaced bool
	// rowNames is set if the header has no cell for the first column.
	rowNames bool
}

// record is a CSV row that is not blank, or with err one that cannot be used.
type record struct {
	// gap counts the blank lines above the record.
	line, lastLine, gap int
	// text is the record's first line.
	text  string
	cells []string
	err   error
	// endUnknown is set if the next lines could be rows as well as the rest of a cell.
	endUnknown bool
}

func (r record) isMisquoted() bool {
	return errors.Is(r.err, errBareQuote) || errors.Is(r.err, errOpenQuote) || errors.Is(r.err, errLongCell)
}

func (r record) hasQuote() bool { return strings.Contains(r.text, `"`) }

func (r record) hasEscapedQuote() bool { return strings.Contains(strings.Join(r.cells, ""), `"`) }

func (r record) hasLongName() bool {
	return slices.ContainsFunc(r.cells, func(cell string) bool { return len(cell) > maxNameBytes })
}

// width is the number of cells without the empty ones at the end.
func (r record) width() int {
	width := len(r.cells)
	for width > 0 && isBlank(r.cells[width-1]) {
		width--
	}
	return width
}

// fitted returns the record's text in at most n cells.
func (r record) fitted(n int, delimiter rune) []string {
	switch cells := r.cells[:r.width()]; {
	case r.cells == nil:
		return []string{r.text}
	case len(cells) > n && n > 0:
		return append(slices.Clone(cells[:n-1]), strings.Join(cells[n-1:], string(delimiter)))
	}
	return r.cells[:min(n, len(r.cells))]
}

func isBlank(cell string) bool { return strings.TrimSpace(cell) == "" }

// recordReader feeds encoding/csv one line at a time. It therefore knows the lines of each record,
// and can parse those again that a broken quote has swallowed.
type recordReader struct {
	layout
	lines  *lineReader
	parser *csv.Reader
	// columns is the number of the header's cells, or 0 in a sample.
	columns int
	// quotesSeen is what the quotes of a TSV file have meant so far.
	quotesSeen Quotes
	// taken are the lines of the current record, of size bytes. rest is what the parser has not read.
	taken []line
	size  int
	rest  []byte
}

func newRecordReader(lines *lineReader, l layout) *recordReader {
	r := &recordReader{layout: l, lines: lines}
	r.parser = csv.NewReader(r)
	r.parser.Comma, r.parser.FieldsPerRecord, r.parser.TrimLeadingSpace = l.delimiter, -1, l.spaced
	return r
}

// Read serves the parser.
func (r *recordReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if len(r.taken) >= maxRecordLines || r.size > protocol.MaxPayloadBytes {
			return 0, errLongCell
		}
		l, err := r.lines.next()
		if err != nil {
			return 0, err
		}
		r.taken, r.size = append(r.taken, l), r.size+len(l.text)
		if errors.Is(l.err, ErrTooLarge) {
			return 0, l.err
		}
		r.rest = append(l.text, '\n') //nolint:gocritic // the line keeps its length
	}
	n := copy(p, r.rest)
	r.rest = r.rest[n:]
	return n, nil
}

// next returns the next record, or the error that ends the file.
func (r *recordReader) next() (record, error) {
	for gap := 0; ; {
		l, err := r.lines.next()
		if err != nil {
			return record{}, err
		} else if l.number < r.line {
			continue
		}
		found := record{line: l.number, gap: gap, text: string(l.text), endUnknown: errors.Is(l.err, ErrTooLarge) && r.quotes != QuotesNone}
		if r.quotes == QuotesNone || !found.hasQuote() {
			r.taken, found.cells = append(r.taken[:0], l), r.split(found.text)
		} else if err := r.parse(l, &found); err != nil {
			return record{}, err
		}
		for _, l := range r.taken {
			found.lastLine, found.err = l.number, cmp.Or(found.err, l.err)
		}
		if found.err != nil || found.width() > 0 {
			return found, nil //nolint:nilerr // the record carries the error of one row
		}
		if isBlank(found.text) { // "" or ; can be a value of a single column
			gap++
		}
	}
}

// split returns the cells of a line without regard to quotes.
func (r *recordReader) split(text string) []string {
	cells := strings.Split(text, string(r.delimiter))
	for i := 0; r.spaced && i < len(cells); i++ {
		cells[i] = strings.TrimLeftFunc(cells[i], unicode.IsSpace)
	}
	return cells
}

// parse completes a record whose first line has a quote.
func (r *recordReader) parse(first line, found *record) error {
	r.taken, r.size, r.rest = append(r.taken[:0], first), len(first.text), []byte(found.text+"\n")
	cells, err := r.parser.Read()
	switch {
	case err == nil:
		found.cells = restoreLineEnds(cells, r.taken)
	case errors.Is(err, csv.ErrBareQuote):
		found.err = errBareQuote
	case errors.Is(err, csv.ErrQuote):
		found.err = errOpenQuote
	case errors.Is(err, errLongCell), errors.Is(err, ErrTooLarge):
		found.err, found.endUnknown = errLongCell, true
	default:
		return err
	}
	// TSV may or may not quote its cells. The first row with a quote decides.
	spansLines := len(r.taken) > 1
	if r.delimiter == '\t' && r.quotes == "" && r.columns > 0 && r.quotesSeen != QuotesCSV && !found.endUnknown {
		isPlain := !slices.ContainsFunc(r.taken, func(l line) bool { return len(l.text) > 0 && len(r.split(string(l.text))) != r.columns })
		switch {
		case err != nil && isPlain:
			r.quotesSeen, found.cells, found.err = QuotesNone, r.split(found.text), nil
		case err == nil && (r.quotesSeen == QuotesNone || spansLines && isPlain && r.columns > 1):
			found.err, found.endUnknown = errUnclearQuotes, spansLines
		case err == nil:
			r.quotesSeen = QuotesCSV
		}
	}
	if err != nil {
		found.endUnknown = found.endUnknown || found.err != nil && r.columns > 0 && !r.endsInFirstLine()
		r.lines.putBack(r.taken[1:]...)
		r.taken = r.taken[:1]
	}
	return nil
}

// endsInFirstLine reports whether a misquoted record has one line: either the lines that it has
// swallowed are all whole rows, or it has swallowed none and closes its last quoted cell.
func (r *recordReader) endsInFirstLine() bool {
	if len(r.taken) > 1 {
		swallowed := newRecordReader(&lineReader{unread: r.taken[1:]}, r.layout).take(maxRecordLines)
		return r.columns > 1 && !slices.ContainsFunc(swallowed, func(s record) bool { return len(s.cells) != r.columns })
	}
	open := false
	for _, part := range r.split(string(r.taken[0].text)) {
		open = (open || strings.HasPrefix(part, `"`) && strings.Count(part, `"`)%2 == 1) && !strings.HasSuffix(part, `"`) || part == `"` && !open
	}
	return !open
}

// restoreLineEnds puts back the line ends within cells that differ from the file's own, and are
// therefore data. The parser has seen LF for each.
func restoreLineEnds(cells []string, lines []line) []string {
	own := lines[0].endAbove
	for i := 0; own != "" && len(lines) > 1 && i < len(cells); i++ {
		parts := strings.SplitAfter(cells[i], "\n")
		for j, l := range lines[1:len(parts)] {
			if l.endAbove != own {
				parts[j] = strings.TrimSuffix(parts[j], "\n") + l.endAbove
			}
		}
		cells[i], lines = strings.Join(parts, ""), lines[len(parts)-1:]
	}
	return cells
}

// take returns a sample of the next records. An error of the file recurs when the rows are read.
func (r *recordReader) take(limit int) (records []record) {
	for len(records) < limit {
		found, err := r.next()
		if err != nil {
			break
		}
		records = append(records, found)
	}
	return records
}
