package cli

import (
	"cmp"
	"slices"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/spreadsheet"
)

var outcomeColumns = []string{"state", "result", "error"}

// sheet lays out the rows of -o csv. Its columns are those of all inputs, matched by name.
type sheet struct {
	columns []string
	// index has the position of each name in columns.
	index map[string]int
	// positions has the column for each cell of the current input, or -1.
	positions []int
}

// useColumns announces the columns of the next rows. New ones must precede the first row.
func (s *sheet) useColumns(names []string) {
	s.positions = nil
	if s.index == nil {
		s.index = map[string]int{"": -1}
	}
	for _, name := range names {
		if _, known := s.index[name]; !known {
			s.index[name] = len(s.columns)
			s.columns = append(s.columns, name)
		}
		s.positions = append(s.positions, s.index[name])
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
	return spreadsheet.EndRow(spreadsheet.Cells(names))
}

// input returns the start of a row, which outcomeCells completes.
func (s *sheet) input(cells []string) []byte {
	placed := make([]string, len(s.columns))
	for i, cell := range cells[:min(len(cells), len(s.positions))] {
		if at := s.positions[i]; at >= 0 {
			placed[at] = cell
		}
	}
	return spreadsheet.Cells(placed)
}

func outcomeCells(job submittedJob, result client.Content) []byte {
	state, text, cause := job.State, spreadsheet.ResultText(result.Body), cmp.Or(job.Error, job.Reason)
	if job.refused {
		state, cause = "refused", job.place()+": "+cause
	}
	return spreadsheet.EndRow(spreadsheet.Cells([]string{state, text, cause}))
}
