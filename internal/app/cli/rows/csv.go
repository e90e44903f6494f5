package rows

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"github.com/workpulling/workpulling/internal/base/textenc"
)

// CSV returns each row below the header as a JSON object of strings, in the order of the columns.
func CSV(r io.Reader, options Options) iter.Seq[Row] {
	return func(yield func(Row) bool) {
		lines := newLineReader(r, options.Encoding)
		detected, err := detectLayout(lines, options)
		if err != nil {
			yieldEnd(yield, detected.line, err)
			return
		}
		records := newRecordReader(lines, detected)
		first, err := records.next()
		if detected.rowNames {
			first.cells = slices.Insert(first.cells, 0, "")
		}
		var columns header
		if err == nil {
			columns, err = headerOf(first, options)
		}
		if err != nil {
			yieldEnd(yield, first.line, err)
			return
		}
		records.columns = len(first.cells)
		if options.NoHeader {
			lines.putBack(records.taken...)
		} else if options.OnHeader != nil {
			options.OnHeader(first.line, slices.DeleteFunc(slices.Clone(columns.names), isBlank))
		}
		if options.OnColumns != nil {
			options.OnColumns(columns.names)
		}
		for position := 1; ; position++ {
			found, err := records.next()
			if err != nil {
				yieldEnd(yield, 0, err)
				return
			}
			row := Row{Position: position, Line: found.line, ContentType: jsonType, Err: found.err, RestUnread: found.endUnknown}
			row.Cells = found.fitted(len(columns.names), detected.delimiter)
			if found.endUnknown {
				row.Err = fmt.Errorf("%w. The rest of the file was not read, because it may be a part of this row", row.Err)
			}
			if row.Err == nil {
				row.Payload, row.Err = columns.object(found, options.OnlyColumns)
			}
			if row.Err == nil {
				row.Err = row.takeFields(options, func(name string) string { return found.cells[slices.Index(columns.names, name)] })
			}
			if !yield(row) || found.endUnknown {
				return
			}
		}
	}
}

var (
	quotedText  = regexp.MustCompile(`"[^"]*"?`)
	jsonStart   = regexp.MustCompile(`^\s*[\[{][\[{\d\s.,-]*"`)
	spacedNames = regexp.MustCompile(`^"[^"]*"( "[^"]*")+$`)
)

// isSpaced reports whether a header has a space after each delimiter. Such spaces are not data.
func isSpaced(text string, delimiter rune) bool {
	text = quotedText.ReplaceAllString(text, `""`)
	n := strings.Count(text, string(delimiter))
	return !unicode.IsSpace(delimiter) && n > 0 && n == strings.Count(text, string(delimiter)+" ")
}

// header describes the columns of a file.
type header struct {
	// cells are the names in the file, up to the last one that is not empty. Without a header, it is nil.
	cells []string
	// names also has column1 and so on before the first name, where pandas and R write their index.
	names []string
}

func headerOf(first record, options Options) (header, error) {
	switch {
	case first.isMisquoted() && jsonStart.MatchString(first.text):
		return header{}, errors.New("this is JSON, not CSV; use --lines instead of --csv")
	case first.isMisquoted() && spacedNames.MatchString(first.text):
		return header{}, errors.New(`the cells are separated by spaces; add --delimiter " "`)
	case first.err != nil:
		return header{}, first.err
	case !options.NoHeader && first.hasLongName():
		return header{}, fmt.Errorf("a column's name is longer than %d KiB; shorten it, or add --delimiter, --header-line or --no-header", maxNameBytes>>10)
	}
	h, seen := header{names: make([]string, len(first.cells))}, map[string]int{}
	if !options.NoHeader {
		for i, name := range first.cells[:first.width()] {
			name = strings.TrimSpace(name)
			if earlier := seen[name]; earlier > 0 && name != "" {
				return h, fmt.Errorf("columns %d and %d of the header are both named %.100q; rename one", earlier, i+1, name)
			}
			h.cells, seen[name] = append(h.cells, name), i+1
		}
		h.names = slices.Clone(h.cells)
	}
	for i := 0; i < len(h.names) && h.names[i] == ""; i++ {
		if name := fmt.Sprint("column", i+1); seen[name] == 0 {
			h.names[i] = name
		}
	}
	for _, field := range []string{options.IDField, options.KeyField} {
		if field != "" && !slices.Contains(h.names, field) {
			return h, fmt.Errorf("the header has no column %q, only %s", field, textenc.Shorten(fmt.Sprintf("%q", h.names)))
		}
	}
	return h, nil
}

// object encodes a record. An empty cell that the header does not name is left out.
func (h header) object(r record, only []string) ([]byte, error) {
	switch {
	case len(r.cells) < len(h.names):
		return nil, fmt.Errorf("the row has only %d of the table's %d cells", len(r.cells), len(h.names))
	case len(h.cells) > 1 && slices.Equal(h.cells, r.cells[:len(h.cells)]):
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
		case i < len(h.cells) && h.cells[i] == "" && isBlank(cell):
		case i < len(h.names) && h.names[i] != "":
			if only == nil || slices.ContainsFunc(only, func(name string) bool { return strings.EqualFold(name, h.names[i]) }) {
				write(h.names[i], ':')
				write(cell, ',')
			}
		case !isBlank(cell):
			return nil, fmt.Errorf("column %d has a value and no name; name it in the header, or quote a cell that has the delimiter", i+1)
		}
	}
	return append(bytes.TrimSuffix(out.Bytes(), []byte(",")), '}'), nil
}
