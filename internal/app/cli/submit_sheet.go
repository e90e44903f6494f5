package cli

import (
	"cmp"
	"encoding/base64"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/workpulling/workpulling/client"
)

var (
	outcomeColumns = []string{"state", "result", "error"}

	// formulaStart includes the full-width signs, which some spreadsheets accept too.
	formulaStart   = regexp.MustCompile(`^([\t\r]|[\s\pZ]*[-=+@－＝＋＠])`)
	negativeNumber = regexp.MustCompile(`^-[.,]?\d[\d.,]*([eE][-+]?\d+)?%?$`)
)

// sheet lays out the rows of -o csv. Its columns are those of all inputs, matched by name.
type sheet struct {
	columns []string
	// positions has the column for each cell of the current input, or -1.
	positions []int
}

// useColumns announces the columns of the next rows. New ones must precede the first row.
func (s *sheet) useColumns(names []string) {
	s.positions = nil
	for _, name := range names {
		if name != "" && !slices.Contains(s.columns, name) {
			s.columns = append(s.columns, name)
		}
		s.positions = append(s.positions, slices.Index(s.columns, name))
	}
}

// header renames an input's column that has the name of an outcome's, so that all names differ.
func (s *sheet) header() []byte {
	names := slices.Concat(s.columns, outcomeColumns)
	for i, name := range s.columns {
		if slices.Contains(outcomeColumns, name) {
			for slices.Contains(names, name) {
				name = "input_" + name
			}
			names[i] = name
		}
	}
	return endRow(encodeCells(names))
}

// input returns the start of a row, which outcomeCells completes.
func (s *sheet) input(cells []string) []byte {
	placed := make([]string, len(s.columns))
	for i, cell := range cells[:min(len(cells), len(s.positions))] {
		if at := s.positions[i]; at >= 0 {
			placed[at] = cell
		}
	}
	return encodeCells(placed)
}

func outcomeCells(job submittedJob, result client.Content) []byte {
	state, text, cause := job.State, string(result.Body), cmp.Or(job.Error, job.Reason)
	if job.refused {
		state, cause = "refused", job.place()+": "+cause
	}
	if !utf8.ValidString(text) || strings.ContainsRune(text, 0) {
		text = "base64:" + base64.StdEncoding.EncodeToString(result.Body)
	} else if line, ok := strings.CutSuffix(text, "\n"); ok { // as most commands end their output
		text = strings.TrimSuffix(line, "\r")
	}
	return endRow(encodeCells([]string{state, text, cause}))
}

// encodeCells returns each cell followed by a comma. Unlike encoding/csv, it also quotes the other
// delimiters that a spreadsheet may split at, after which a formula could start.
func encodeCells(cells []string) (row []byte) {
	for _, cell := range cells {
		cell = strings.ReplaceAll(strings.ToValidUTF8(cell, "\ufffd"), "\x00", "\ufffd")
		if formulaStart.MatchString(cell) && !negativeNumber.MatchString(cell) {
			cell = "'" + cell
		}
		if strings.ContainsAny(cell, "\",;|\t\r\n ") {
			cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
		}
		row = append(append(row, cell...), ',')
	}
	return row
}

// endRow ends a row with LF, with which submit --csv keeps every line end within a cell.
func endRow(row []byte) []byte { return append(row[:len(row)-1], '\n') }
