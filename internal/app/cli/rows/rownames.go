package rows

import (
	"errors"
	"slices"
	"strings"
	"unicode"
)

var errShortHeader = errors.New("it is unclear which column has no name, because the rows have one cell more than this line; " +
	"add a name to it, at the start for R's row names, or if it is a title, add --header-line")

// isHeaderShort reports whether most rows have one cell more than the header.
func (t table) isHeaderShort() bool {
	return 2*count(t.rows, func(r record) bool { return len(r.cells) == len(t.header.cells)+1 }) > len(t.rows)
}

// isQuotedLikeR reports whether each line starts with a quoted name, as R's write.table writes it.
func (t table) isQuotedLikeR() bool {
	return unicode.IsSpace(t.delimiter) && t.quotes != QuotesNone && t.header.err == nil &&
		!slices.ContainsFunc(t.records(), func(r record) bool { return !strings.HasPrefix(r.text, `"`) })
}

// withRowNames decides what the extra cell below a short header is. R's write.table starts each row
// with a name that has no header cell, whereas other programs end each row with a delimiter.
func (t table) withRowNames(options Options) table {
	filled := slices.ContainsFunc(t.rows, func(r record) bool { return r.width() == len(t.header.cells)+1 && r.width() == len(r.cells) })
	switch {
	case filled && t.isQuotedLikeR():
		namesBelow := t.rows[0].gap > 0 || !t.rows[0].hasValue() && count(t.rows, record.hasValue) > 0
		t.unclear = !options.knowsHeader() && (namesBelow || len(t.titles) > 0)
		t.rowNames, t.quotes, t.header.cells = true, QuotesCSV, slices.Insert(t.header.cells, 0, "")
	case filled, t.isQuotedLikeR() && strings.HasPrefix(t.rows[0].text, `"1"`): // R's last column can be empty
		t.lacksName = len(t.header.cells) > 1
	}
	return t
}

// mayHaveRowNames reads only the first row, so that other files from a slow pipe wait for no more.
func mayHaveRowNames(lines *lineReader, options Options) bool {
	t := sampleTable(lines, options.Delimiter, options, 2)
	return t.rowNames || t.lacksName || t.isHeaderShort() && t.isQuotedLikeR()
}
