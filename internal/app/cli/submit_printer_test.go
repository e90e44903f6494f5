package cli

import (
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/cli/rows"
	"github.com/workpulling/workpulling/internal/base/textenc"
)

func TestRowsArePrintedInOrderFromMemoryAndDisk(t *testing.T) {
	const count = 300
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	for _, memory := range []int{0, 2000, spoolMemory} {
		for _, format := range []string{"", outputCSV} {
			var got, want strings.Builder
			p := newRowPrinter(&got, &submitFlags{lines: true, output: output{format}}, 1)
			p.waiting = newSpool(memory)
			if format == outputCSV {
				want.WriteString(textenc.BOM + "input,state,result,error\n")
			}
			result := func(row int) string { return strings.Repeat(fmt.Sprint(row), row%3) }
			for row := range count {
				_, err := p.add([]string{fmt.Sprint(row)})
				must(err)
				if format == outputCSV {
					fmt.Fprintf(&want, "%d,confirmed,%s,\n", row, result(row))
				} else {
					want.WriteString(unlessZero("%s\n", result(row)))
				}
			}
			for _, row := range rand.New(rand.NewPCG(1, 2)).Perm(count) {
				must(p.complete(submittedJob{row: row, State: "confirmed"}, client.Content{Body: []byte(result(row))}))
				must(p.flush())
			}
			if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
				t.Errorf("a killed command would leave %v behind (%v)", left, err)
			}
			must(p.close())
			if diff := cmp.Diff(want.String(), got.String()); diff != "" {
				t.Errorf("format %q with %d bytes of memory (-want +got):\n%s", format, memory, diff)
			}
		}
	}
}

func TestCellsAreTextAndCanBeReadAgain(t *testing.T) {
	for _, c := range []struct{ text, input, result string }{
		{"=1+1", "'=1+1", "'=1+1"},
		{" @SUM(A1)", "' @SUM(A1)", "' @SUM(A1)"},
		{"+49 30", "'+49 30", "'+49 30"},
		{"-1+2", "'-1+2", "'-1+2"},
		{"\tx", "'\tx", "'\tx"},
		{"\rx", "'\rx", "'\rx"},
		{"-1,5", "-1,5", "-1,5"},
		{"-2.5e-3", "-2.5e-3", "-2.5e-3"},
		{"Größe;=\"語\"", "Größe;=\"語\"", "Größe;=\"語\""},
		{"a\r\nb\nc\n", "a\r\nb\nc\n", "a\r\nb\nc"},
		{"\x00\xff", "\ufffd\ufffd", "base64:AP8="},
	} {
		var out strings.Builder
		p := newRowPrinter(&out, &submitFlags{csv: true, output: output{outputCSV}}, 1)
		p.sheet.useColumns([]string{"error", "", "input_error"})
		_, err := p.add([]string{c.text, "", "x"})
		must(err)
		must(p.complete(submittedJob{State: "confirmed"}, client.Content{Body: []byte(c.text)}))
		must(p.close())
		var got [][]string
		for row := range rows.CSV(strings.NewReader(out.String()), rows.Options{OnColumns: func(names []string) { got = append(got, names) }}) {
			must(row.Err)
			got = append(got, row.Cells)
		}
		want := [][]string{{"input_input_error", "input_error", "state", "result", "error"}, {c.input, "x", "confirmed", c.result, ""}}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("%q (-want +got):\n%s", c.text, diff)
		}
	}
}
