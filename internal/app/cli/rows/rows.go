// Package rows splits text, JSON Lines and CSV into the payloads of jobs.
//
// Invariants:
//   - Memory is bounded by the size of a row, not by that of the file.
//   - Encoding, line ends, delimiter, blank rows and a title change no payload and no position.
//   - A bad row keeps its position, and the rows after it are read if it is clear where they start.
//   - A file that can be split in several ways is refused.
package rows

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"golang.org/x/text/encoding"
)

const (
	jsonType = "application/json"
	textType = "text/plain; charset=utf-8"
)

// Quotes says what a quote in a CSV file means. The zero value is QuotesCSV, but detects plain TSV.
type Quotes string

const (
	QuotesCSV  Quotes = "csv"  // quotes enclose cells, as in RFC 4180
	QuotesNone Quotes = "none" // quotes are text
)

// Options say how to read a file. The zero value detects what it can.
type Options struct {
	// IDField and KeyField name the columns or JSON members that become Row.ID and Row.Key.
	IDField, KeyField string
	// PayloadField names the member of a JSON line that becomes Row.Payload, in place of the line.
	PayloadField string
	// Encoding is that of a file without a byte order mark. Nil means UTF-8.
	Encoding encoding.Encoding
	// ContentType tells Lines whether the lines are JSON.
	ContentType string
	// Scalars lets a string, number or other scalar be detected as JSON too.
	Scalars bool
	// The remaining options are for CSV.
	Delimiter  rune
	HeaderLine int
	NoHeader   bool
	Quotes     Quotes
	// OnlyColumns, unless nil, limits Row.Payload to these columns, ignoring case.
	OnlyColumns []string
	// TSV is set if the file's name ends in .tsv.
	TSV bool
	// OnHeader, which may be nil, receives the line of a CSV file's header, and the names that its payloads have.
	OnHeader func(line int, names []string)
	// OnColumns, which may be nil, receives the names of Row.Cells before the first row. A column
	// without a name has an empty one.
	OnColumns func(names []string)
}

func (o Options) knowsHeader() bool { return o.HeaderLine != 0 || o.NoHeader }

func (o Options) readsFields() bool {
	return o.IDField != "" || o.KeyField != "" || o.PayloadField != ""
}

// IsJSON reports whether text, which has no space around it, is detected as JSON.
func (o Options) IsJSON(text []byte) bool {
	return json.Valid(text) && (o.Scalars || text[0] == '{' || text[0] == '[')
}

// Row is a job, or with Err the reason why a row is none.
type Row struct {
	// Position counts the rows that are not blank, and Line the lines of the file, both from 1. An
	// error without a Position is the file's, and the last Row.
	Position, Line int
	Payload        []byte
	ContentType    string
	ID, Key        string
	Err            error
	// RestUnread is set with Err if the file was not read beyond this row.
	RestUnread bool
	// Text is the whole line of a row of Lines.
	Text []byte
	// Cells are those of a CSV row. A bad row may have fewer than there are columns. Its surplus cells
	// are joined to the last one, and a row that cannot be split has its first line as one cell.
	Cells []string
}

// Lines returns a row for each line that is not blank. Unless the options say what the lines are,
// they are JSON if the first starts with a brace or is detected as JSON.
func Lines(r io.Reader, options Options) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		lines := newLineReader(r, options.Encoding)
		detect, first := options.ContentType == "", true
		isJSON := strings.Contains(options.ContentType, "json") || options.readsFields()
		for position := 1; ; position++ {
			l, err := lines.nextFilled()
			trimmed := bytes.TrimSpace(l.text)
			if len(trimmed) > 0 && (first && detect || isJSON) {
				isJSON = isJSON || trimmed[0] == '{' || options.IsJSON(trimmed)
				if first && slices.Contains([]string{"{", "[", "[{"}, string(trimmed)) || jsonContinues(trimmed, lines) {
					err = errors.New("this JSON spans lines, so the rest of the file was not read; put each job on one line, as `jq -c` does")
				}
				first = false
			}
			if err != nil {
				yieldEnd(yield, l.number, err)
				return
			}
			row := Row{Position: position, Line: l.number, Text: l.text, Payload: l.text, ContentType: textType, Err: l.err}
			if isJSON && row.Err == nil {
				row.Text, row.Payload, row.ContentType = trimmed, trimmed, jsonType
				row.Err = row.parseJSON(options)
			}
			if !yield(row) {
				return
			}
		}
	}
}

// jsonContinues reports whether a line starts a JSON value that goes on in the next lines. A row
// that was cut short can absorb one whole row, but not two.
func jsonContinues(text []byte, lines *lineReader) bool {
	if json.Valid(text) {
		return false
	}
	for ahead, added := lines.preview(), 0; ; added++ {
		if err := json.NewDecoder(bytes.NewReader(text)).Decode(new(json.RawMessage)); !errors.Is(err, io.ErrUnexpectedEOF) {
			return err == nil && added > 0
		}
		if added == 2 {
			return true
		}
		l, err := ahead.nextFilled()
		if err != nil || l.err != nil {
			return false
		}
		text = slices.Concat(text, []byte("\n"), l.text)
	}
}

// yieldEnd reports why a file ends, unless it is complete.
func yieldEnd(yield func(Row) bool, line int, err error) {
	if !errors.Is(err, io.EOF) {
		yield(Row{Line: line, Err: err, RestUnread: true})
	}
}

func (r *Row) parseJSON(options Options) error {
	if !json.Valid(r.Payload) {
		return fmt.Errorf("the line is not JSON: %w", json.Unmarshal(r.Payload, new(json.RawMessage)))
	}
	if !options.readsFields() {
		return nil
	}
	var members map[string]json.RawMessage
	if json.Unmarshal(r.Payload, &members) != nil {
		return errors.New("the line is not a JSON object, so it has no fields")
	}
	if options.PayloadField != "" {
		if r.Payload = members[options.PayloadField]; r.Payload == nil {
			return fmt.Errorf("the line has no field %q for the payload", options.PayloadField)
		}
	}
	return r.takeFields(options, func(name string) (text string) {
		var number json.Number // keeps every digit
		if json.Unmarshal(members[name], &text) != nil && json.Unmarshal(members[name], &number) == nil {
			return number.String()
		}
		return text
	})
}

// takeFields sets the id and the key. value returns "" for a field without a usable value.
func (r *Row) takeFields(options Options, value func(name string) string) error {
	take := func(name string, to *string) error {
		if name == "" {
			return nil
		}
		if *to = strings.TrimSpace(value(name)); *to == "" {
			return fmt.Errorf("the field %q has no text or number", name)
		}
		return nil
	}
	if err := take(options.IDField, &r.ID); err != nil {
		return err
	}
	return take(options.KeyField, &r.Key)
}
