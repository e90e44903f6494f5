package rows

import (
	"cmp"
	"encoding/csv"
	"errors"
	"io"
	"slices"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// maxRecordLines bounds how far a quote that is never closed makes the parser read ahead.
const maxRecordLines = 10_000

var (
	errOpenQuote = errors.New(`a quoted cell does not end with a quote before the delimiter; write a quote within a cell as ""`)
	errBareQuote = errors.New(`a cell has a quote and does not start with one; put the cell in quotes, and write its own quotes as ""`)
)

// record is a CSV row that is not blank, or with err one that cannot be used.
type record struct {
	line  int
	cells []string
	err   error
}

// width is the number of cells without the empty ones at the end.
func (r record) width() int {
	width := len(r.cells)
	for width > 0 && isBlank(r.cells[width-1]) {
		width--
	}
	return width
}

func isBlank(cell string) bool { return strings.TrimSpace(cell) == "" }

// recordReader feeds encoding/csv one line at a time. It therefore knows the lines of each record,
// and can parse those again that a broken quote has swallowed.
type recordReader struct {
	lines  *lineReader
	parser *csv.Reader
	// taken are the lines of the current record, of size bytes. rest is what the parser has not read.
	taken []line
	size  int
	rest  []byte
}

func newRecordReader(lines *lineReader, delimiter rune) *recordReader {
	r := &recordReader{lines: lines}
	r.parser = csv.NewReader(r)
	r.parser.Comma, r.parser.FieldsPerRecord = delimiter, -1
	return r
}

// Read serves the parser.
func (r *recordReader) Read(p []byte) (int, error) {
	for len(r.rest) == 0 {
		if len(r.taken) >= maxRecordLines || r.size > protocol.MaxPayloadBytes {
			return 0, errOpenQuote
		}
		l, err := r.lines.next()
		if err != nil {
			return 0, err
		}
		if len(r.taken) == 0 && len(l.text) == 0 && l.err == nil {
			continue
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
	for {
		r.taken, r.size = r.taken[:0], 0
		cells, err := r.parser.Read()
		switch {
		case errors.Is(err, csv.ErrBareQuote):
			err = errBareQuote
		case errors.Is(err, csv.ErrQuote), errors.Is(err, errOpenQuote), errors.Is(err, ErrTooLarge) && len(r.taken) > 1:
			err = errOpenQuote
			r.lines.unread = slices.Concat(r.taken[1:], r.lines.unread)
		case err != nil && !errors.Is(err, ErrTooLarge):
			return record{}, err
		}
		for _, l := range r.taken {
			err = cmp.Or(err, l.err)
		}
		if found := (record{line: r.taken[0].number, cells: cells, err: err}); err != nil || found.width() > 0 {
			return found, nil //nolint:nilerr // the record carries the error of one row
		}
	}
}

// parseRecords returns the records of some lines.
func parseRecords(lines []line, delimiter rune) (records []record) {
	reader := newRecordReader(&lineReader{unread: lines}, delimiter)
	for {
		found, err := reader.next()
		if errors.Is(err, io.EOF) {
			return records
		}
		records = append(records, found)
	}
}
