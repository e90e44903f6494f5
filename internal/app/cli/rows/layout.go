package rows

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
)

const (
	delimiters = "\t,;|" // tab is first, because .tsv prefers it
	// noDelimiter is a Unicode noncharacter, with which encoding/csv reads a single column.
	noDelimiter = '\uffff'
	// The sample is short, because the jobs of a slow pipe wait for it. If it has one column, it is
	// extended to rule out a long title.
	sampleRecords, maxTitleRecords = 30, 1000
)

var (
	// separatorLine is how a file tells Excel its delimiter.
	separatorLine = regexp.MustCompile(`(?i)^"?sep=([,;:|\t ])"?[,;\t]*$`)

	errUnclearHeader = errors.New("it is unclear which line has the names of the columns; " +
		"name it with --header-line, or add --no-header")
)

// detectLayout returns the only layout that the options and the start of the file allow, and leaves
// its lines unread. With an error, the layout's line is the one that the error is about.
func detectLayout(lines *lineReader, options Options) (layout, error) {
	for {
		l, err := lines.nextFilled()
		if err != nil {
			return layout{line: l.number}, err
		}
		if match := separatorLine.FindSubmatch(l.text); match != nil {
			options.Delimiter = cmp.Or(options.Delimiter, rune(match[1][0]))
		} else if l.number >= options.HeaderLine {
			lines.putBack(l)
			break
		}
	}
	if options.Delimiter != 0 && (options.NoHeader || options.HeaderLine != 0 && !mayHaveRowNames(lines, options)) {
		return sampleTable(lines, options.Delimiter, options, 1).result()
	} else if options.Delimiter != 0 {
		return sampleTable(lines, options.Delimiter, options, sampleRecords).result()
	}
	return chooseDelimiter(lines, options, sampleRecords)
}

// chooseDelimiter compares how the delimiters split the next limit records.
func chooseDelimiter(lines *lineReader, options Options, limit int) (layout, error) {
	var tables []table
	for _, delimiter := range delimiters {
		tables = append(tables, sampleTable(lines, delimiter, options, limit))
	}
	candidates := slices.DeleteFunc(slices.Clone(tables), func(t table) bool {
		return !t.isCandidate() || slices.ContainsFunc(tables, t.isExplainedBy)
	})
	ragged := slices.DeleteFunc(tables, func(t table) bool { return !t.isRagged() })
	switch {
	case len(candidates) == 1, len(candidates) > 1 && options.TSV && candidates[0].delimiter == '\t':
		return candidates[0].result()
	case len(candidates) > 1:
		return candidates[0].layout, fmt.Errorf("both %q and %q split the rows into columns; choose one with --delimiter",
			candidates[0].delimiter, candidates[1].delimiter)
	case len(ragged) == 1 && ragged[0].delimiter == ',' && len(ragged[0].titles) == 0 && !options.TSV && !options.NoHeader:
		return ragged[0].result() // a single column would have quoted its commas, so the rows are bad
	case len(ragged) == 1 && ragged[0].lacksName:
		return ragged[0].result()
	case len(ragged) > 0:
		return ragged[0].layout, fmt.Errorf("%q splits this line and the rows into different numbers of cells; "+
			"correct the rows, or add --delimiter and --header-line", ragged[0].delimiter)
	case limit < maxTitleRecords && !options.knowsHeader():
		return chooseDelimiter(lines, options, maxTitleRecords)
	case options.TSV:
		return sampleTable(lines, '\t', options, limit).result()
	}
	return sampleTable(lines, noDelimiter, options, limit).result()
}
