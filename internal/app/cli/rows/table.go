package rows

import (
	"regexp"
	"slices"
	"strings"
)

var (
	// plainValue matches a number, a date, a URL or a mail address.
	plainValue = regexp.MustCompile(`^\s*(-?\d[\d.,]*|\d{4}-\d\d-\d\d|\w+://\S+|\S+@\S+\.\w+)\s*$`)
	// valueKinds tell plain values apart: years, dates, other numbers, and addresses.
	valueKinds = []*regexp.Regexp{
		regexp.MustCompile(`^\s*(1[89]|2[01])\d\d\s*$`), regexp.MustCompile(`^\s*\d+[-/.]\d\d?[-/.]\d+([T ]\d\d:.*)?\s*$`),
		regexp.MustCompile(`^\s*-?\d[\d.,]*\s*$`), regexp.MustCompile(`^\s*(\w+://\S+|\S+@\S+\.\w+)\s*$`),
	}
	// numberedColumns matches pandas' default names, and months or weeks after other names.
	numberedColumns = regexp.MustCompile(`^\t0(\t1(\t2)?)?$|^[^\d@/]*(\t0)?\t1\t2\t3\b`)
	lowerCaseName   = regexp.MustCompile(`^[a-z_]+$`)
	// codedValue also matches values such as A-17, which could be names.
	codedValue = regexp.MustCompile(`^\S*[\d@/]`)
)

// table is the start of a file as one delimiter splits it.
type table struct {
	layout
	titles []record
	header record
	rows   []record
	// unclear is set if another line, or none, could be the header as well.
	unclear bool
	// lacksName is set if the header has no cell for a column, and it is unclear for which.
	lacksName bool
}

// sampleTable reads ahead in whole records, so that the sample does not end within a cell.
func sampleTable(lines *lineReader, delimiter rune, options Options, limit int) table {
	t := table{delimiter: delimiter, quotes: options.Quotes}
	records := newRecordReader(lines.preview(), t.layout).take(limit)
	if len(records) == 0 {
		return t
	}
	at := 0
	if !options.knowsHeader() {
		at = t.countTitles(records)
	}
	t.titles, t.line, records = records[:at], records[at].line, records[at:]
	t.spaced = !options.NoHeader && isSpaced(records[0].text, delimiter)
	if t.spaced {
		records = newRecordReader(lines.preview(), t.layout).take(limit - at)
	}
	if len(records) > 0 {
		t.header, t.rows = records[0], records[1:]
	}
	t.unclear = !options.knowsHeader() && !t.header.isMisquoted() && !t.isHeaderClear(options)
	if !options.NoHeader && t.isHeaderShort() {
		t = t.withRowNames(options)
	}

	// A program that quotes cells leaves no stray quote, so such a file can be plain TSV.
	if delimiter == '\t' && t.quotes == "" && count(records, record.isMisquoted) > 0 && count(records, record.hasEscapedQuote) == 0 {
		options.Quotes = QuotesNone
		plain := sampleTable(lines, delimiter, options, limit)
		if count(plain.rows, plain.fits) == len(plain.rows) && !strings.HasPrefix(plain.header.text, `"`) {
			return plain
		}
	}
	return t
}

func (t table) result() (layout, error) {
	if t.lacksName {
		return t.layout, errShortHeader
	} else if t.unclear {
		return t.layout, errUnclearHeader
	}
	return t.layout, nil
}

// splits reports whether the delimiter occurs in a record, other than within proper quotes.
func (t table) splits(r record) bool {
	return len(r.cells) > 1 || r.isMisquoted() && strings.ContainsRune(r.text, t.delimiter)
}

// fits reports whether a record has the header's columns, apart from empty cells at the end.
func (t table) fits(r record) bool {
	width := t.header.width()
	return len(r.cells) == len(t.header.cells) || r.width() <= width && width <= len(r.cells) && len(r.cells) > 1
}

// isCandidate reports whether the header and most rows have the same two or more columns.
func (t table) isCandidate() bool {
	return len(t.header.cells) > 1 && (2*count(t.rows, t.fits) > len(t.rows) || len(t.titles)+len(t.rows) == 0)
}

// isRagged reports whether a table that is no candidate has too many delimiters for a single column.
func (t table) isRagged() bool {
	split := count(t.rows, t.splits)
	if len(t.titles) == 0 {
		return split > 0 && len(t.header.cells) > 1
	}
	return 2*split > len(t.rows) && !t.spaced && (t.delimiter == ',' || t.isTitleApart() || t.hasCodedColumn())
}

// isExplainedBy reports whether t's header is a row, a part of a cell or the title of another table.
func (t table) isExplainedBy(other table) bool {
	if t.line < other.line {
		return other.isCandidate() && !other.unclear && !t.hasRowAt(other.line) && !t.hasCellAcross(other.line)
	}
	return other.hasCellAcross(t.line) || other.isCandidate() && other.hasRowAt(t.line) && (t.unclear || !t.isTitleApart())
}

func (t table) records() []record { return append([]record{t.header}, t.rows...) }

func (t table) hasRowAt(line int) bool {
	return slices.ContainsFunc(t.rows, func(r record) bool { return r.line == line && t.splits(r) })
}

func (t table) hasCellAcross(line int) bool {
	return slices.ContainsFunc(t.records(), func(r record) bool { return r.line < line && line <= r.lastLine })
}

// countTitles returns how many records precede the header. A title has one cell with text, or fewer
// than half as many as the table has columns.
func (t table) countTitles(records []record) int {
	width := commonWidth(records)
	at := slices.IndexFunc(records, func(r record) bool {
		filled := len(r.cells) - count(r.cells, isBlank)
		return r.isMisquoted() && t.splits(r) || r.width() >= width || filled > 1 && 2*filled >= width
	})
	if 2*count(records[at:], t.splits) <= len(records[at:]) {
		return 0 // a single column with a few delimiters
	}
	return at
}

// isHeaderClear reports whether the header can be neither a row nor a title.
func (t table) isHeaderClear(options Options) bool {
	width := t.header.width()
	switch {
	case width == 0, t.header.hasLongName(): // its error is reported
		return true
	case plainValue.MatchString(t.header.cells[0]), t.hasValueInHeader(), width > 1 && width < commonWidth(t.records()):
		return false
	case len(t.rows) > 1 && t.couldBeTitle():
		return false
	case len(t.titles) == 0:
		return true
	case len(t.rows) == 0 || t.spaced || t.header.hasValue():
		return false
	}
	// The first title could be the header of a single column, unless something rules that out.
	declared := options.Delimiter != 0 || options.TSV && t.delimiter == '\t'
	title := t.titles[0].text
	phrase := strings.HasPrefix(title, "#") || t.delimiter == ',' && len(strings.Fields(title)) > 2 && !strings.ContainsAny(title, "\t;|")
	quoted := slices.ContainsFunc(t.records(), func(r record) bool { return len(r.cells) > 1 && r.hasQuote() })
	list := t.delimiter != ',' && (lowerCaseName.MatchString(title) || slices.ContainsFunc(t.rows, t.startsLikeHeader))
	return declared || phrase || quoted && t.quotes != QuotesNone || t.isTitleApart() || t.hasCodedColumn() && !list
}

// startsLikeHeader reports whether a row has the header's first cell, and is not a copy of it.
func (t table) startsLikeHeader(r record) bool {
	return len(r.cells) > 0 && !isBlank(r.cells[0]) && r.cells[0] == t.header.cells[0] && r.text != t.header.text
}

// hasValueInHeader reports whether a header cell is the same kind of value as most values below it.
func (t table) hasValueInHeader() bool {
	if numberedColumns.MatchString(strings.Join(t.header.cells, "\t")) {
		return false
	}
	for i, name := range t.header.cells {
		below := func(kind *regexp.Regexp) int {
			return count(t.rows, func(r record) bool { return i < len(r.cells) && kind.MatchString(r.cells[i]) })
		}
		at := slices.IndexFunc(valueKinds, func(kind *regexp.Regexp) bool { return kind.MatchString(name) })
		if at >= 0 && 2*below(valueKinds[at]) > below(plainValue) {
			return true
		}
	}
	return false
}

// couldBeTitle reports whether the header looks like a title, and the first row like a header.
func (t table) couldBeTitle() bool {
	apart := t.rows[0].gap > 0 && t.rows[1].gap == 0
	prose := t.spaced && !isSpaced(t.rows[0].text, t.delimiter)
	namesBelow := !t.rows[0].hasValue() && (t.header.hasValue() || t.rows[1].hasValue())
	return apart && (t.header.width() == 1 || prose || namesBelow) || prose && namesBelow
}

// isTitleApart reports whether a blank row follows the title, or a spreadsheet has padded it.
func (t table) isTitleApart() bool {
	spacing := slices.MinFunc(t.records(), func(a, b record) int { return a.gap - b.gap }).gap
	return t.header.gap > spacing || len(t.titles) > 0 && len(t.titles[0].cells) >= max(len(t.header.cells), 2)
}

// hasCodedColumn reports whether the header has a word above a column of numbers or codes.
func (t table) hasCodedColumn() bool {
	for i, name := range t.header.cells {
		coded := count(t.rows, func(r record) bool { return i < len(r.cells) && codedValue.MatchString(r.cells[i]) })
		if coded == len(t.rows) && !isBlank(name) && !codedValue.MatchString(name) {
			return true
		}
	}
	return false
}

// hasValue reports whether a record has a cell that is unlike the name of a column.
func (r record) hasValue() bool {
	return slices.ContainsFunc(r.cells[:r.width()], func(cell string) bool { return plainValue.MatchString(cell) || strings.HasPrefix(cell, " ") })
}

// commonWidth returns the most common width above 1, the largest of several, or else 0.
func commonWidth(records []record) (common int) {
	counts := map[int]int{}
	for _, r := range records {
		if width := r.width(); width > 1 {
			counts[width]++
			if counts[width] > counts[common] || counts[width] == counts[common] && width > common {
				common = width
			}
		}
	}
	return common
}

func count[T any](all []T, matches func(T) bool) (n int) {
	for _, one := range all {
		if matches(one) {
			n++
		}
	}
	return n
}
