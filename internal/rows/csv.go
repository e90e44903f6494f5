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
	"unicode"
)

// CSV returns each row below the header as a JSON object of strings, in the order of the columns.
func CSV(r io.Reader, options Options) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		lines, options := newLineReader(r, options.Encoding), options
		if err := detectLayout(lines, &options); err != nil {
			yieldEnd(yield, options.HeaderLine, err)
			return
		}
		records := newRecordReader(lines, options.Delimiter)
		records.parser.TrimLeadingSpace = len(lines.unread) > 0 && isSpaced(lines.unread[0].text, options.Delimiter)
		header, err := records.next()
		var columns []string
		if err == nil {
			columns, err = columnsOf(header, options)
		}
		if err != nil {
			yieldEnd(yield, header.line, err)
			return
		}
		if options.OnHeader != nil {
			options.OnHeader(header.line, slices.DeleteFunc(slices.Clone(columns), isBlank))
		}
		for position := 1; ; position++ {
			found, err := records.next()
			if err != nil {
				yieldEnd(yield, 0, err)
				return
			}
			row := Row{Position: position, Line: found.line, ContentType: jsonType, Err: found.err}
			if row.Err == nil {
				row.Payload, row.Err = object(columns, found)
			}
			if row.Err == nil {
				row.Err = row.takeFields(options, func(name string) string { return found.cells[slices.Index(columns, name)] })
			}
			if !yield(row) {
				return
			}
		}
	}
}

// isSpaced reports whether a header has a space after each delimiter. Such spaces are not data.
func isSpaced(header []byte, delimiter rune) bool {
	count := bytes.Count(header, []byte(string(delimiter)))
	return !unicode.IsSpace(delimiter) && count > 0 && count == bytes.Count(header, []byte(string(delimiter)+" "))
}

// columnsOf returns the names in a header, up to the last one that is not empty.
func columnsOf(header record, options Options) ([]string, error) {
	if header.err != nil {
		return nil, header.err
	}
	names, seen := header.cells[:header.width()], map[string]int{}
	for i := range names {
		names[i] = strings.TrimSpace(names[i])
		if earlier := seen[names[i]]; earlier > 0 && names[i] != "" {
			return nil, fmt.Errorf("columns %d and %d of the header are both named %q; rename one", earlier, i+1, names[i])
		}
		seen[names[i]] = i + 1
	}
	for _, field := range []string{options.IDField, options.KeyField} {
		if field != "" && seen[field] == 0 {
			return nil, fmt.Errorf("the header has no column %q, only %q", field, names)
		}
	}
	return names, nil
}

// object encodes a record. A column without a name must be empty, and is left out.
func object(columns []string, r record) ([]byte, error) {
	switch {
	case len(r.cells) < len(columns):
		return nil, fmt.Errorf("the row has only %d of the header's %d cells", len(r.cells), len(columns))
	case len(columns) > 1 && slices.Equal(columns, r.cells[:len(columns)]):
		return nil, errors.New("the row repeats the header")
	}
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	write := func(text string, next byte) {
		_ = encoder.Encode(text)        // a string cannot fail
		out.Bytes()[out.Len()-1] = next // replaces the encoder's newline
	}
	out.WriteByte('{')
	for i, cell := range r.cells {
		switch {
		case i < len(columns) && columns[i] != "":
			write(columns[i], ':')
			write(cell, ',')
		case !isBlank(cell):
			return nil, fmt.Errorf("column %d has a value and no name; name it in the header, or quote a cell that has the delimiter", i+1)
		}
	}
	return append(out.Bytes()[:out.Len()-1], '}'), nil
}
