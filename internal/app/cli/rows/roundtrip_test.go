package rows

import (
	"encoding/csv"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/test/seeds"
)

// writeTable writes in the style of Go, of Python and Excel, or of R, which quotes every cell.
func writeTable(cells [][]string, delimiter rune, style int) string {
	var text strings.Builder
	if style == 0 {
		writer := csv.NewWriter(&text)
		writer.Comma = delimiter
		_ = writer.WriteAll(cells) // a Builder cannot fail
		return text.String()
	}
	for _, row := range cells {
		var quoted []string
		for _, cell := range row {
			if style == 2 || strings.ContainsAny(cell, "\"\r\n"+string(delimiter)) {
				cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
			}
			quoted = append(quoted, cell)
		}
		text.WriteString(strings.Join(quoted, string(delimiter)) + []string{1: "\r\n", 2: "\n"}[style])
	}
	return text.String()
}

// readExactly fails if a job differs from its row, or a row is missing without an error. It returns
// the last refusal.
func readExactly(t *testing.T, cells [][]string, text string, options Options) (refusal error) {
	t.Helper()
	jobs := 0
	for row := range CSV(strings.NewReader(text), options) {
		if row.Err != nil {
			refusal = row.Err
			continue
		}
		got, want := map[string]string{}, map[string]string{}
		if err := json.Unmarshal(row.Payload, &got); err != nil || row.Position >= len(cells) {
			t.Fatalf("%q has no row %d, %s: %v", text, row.Position, row.Payload, err)
		}
		for i, name := range cells[0] {
			want[name] = cells[row.Position][i]
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("row %d of %q (-written +read):\n%s", row.Position, text, diff)
		}
		jobs++
	}
	if refusal == nil && jobs != len(cells)-1 {
		t.Fatalf("%q gave %d jobs, want %d", text, jobs, len(cells)-1)
	}
	return refusal
}

// randomTable often repeats a cell down its column, which makes other delimiters look regular.
func randomTable(random *rand.Rand) [][]string {
	pick := func(from ...string) string { return from[random.IntN(len(from))] }
	cells, columns := make([][]string, 2+random.IntN(1+random.IntN(2*sampleRecords))), 1+random.IntN(4)
	for column := range columns {
		name, cell, repeats := fmt.Sprint("name", column), "", random.IntN(8)
		if columns > 1 { // a single column with a delimiter in each line is also a valid wider table
			name += pick("", "", "", "", "", ", EUR", ";x", "|x", "\tx", "\nx", `"`)
		}
		cells[0] = append(cells[0], name)
		for row := 1; row < len(cells); row++ {
			if row == 1 || random.IntN(8) >= repeats {
				cell = ""
				for range random.IntN(6) {
					cell += pick("a", "é", "7", " ", ",", ";", "\t", "|", `"`, "\n", "\rb", "\na;b\n1;2\n", "\n\tx\n\ty")
				}
				if column == 0 && isBlank(cell) { // blank rows are skipped
					cell += "x"
				}
			}
			cells[row] = append(cells[row], cell)
		}
	}
	if columns == 1 { // without this row, "name0", "a;b", "7;7" would be a title above a table
		return slices.Concat(cells, [][]string{{"last"}})
	}
	return cells
}

func TestWrittenTablesAreReadExactlyOrRefused(t *testing.T) {
	const tables = 500
	random, refused := rand.New(rand.NewPCG(seeds.New(t), 0)), 0
	for range tables {
		cells, delimiter := randomTable(random), rune(delimiters[random.IntN(len(delimiters))])
		text := writeTable(cells, delimiter, random.IntN(3))
		if readExactly(t, cells, text, Options{}) != nil {
			refused++
		}
		if err := readExactly(t, cells, text, Options{Delimiter: delimiter, HeaderLine: 1, Quotes: QuotesCSV}); err != nil {
			t.Fatalf("%q is refused although the options describe it: %v", text, err)
		}
	}
	if refused > tables/5 {
		t.Errorf("%d of %d tables were refused", refused, tables)
	}
}

func FuzzCSVReadsWhatWasWritten(f *testing.F) {
	f.Add("a;b", "\"c\"\n,", uint8(1))
	f.Add("n", "BEGIN;\nVACUUM;\nCOMMIT;", uint8(4))
	f.Fuzz(func(t *testing.T, a, b string, style uint8) {
		if !utf8.ValidString(a) || !utf8.ValidString(b) || strings.ContainsAny(a+b, "\r\x00\x1a\ufeff") {
			t.Skip()
		}
		cells := [][]string{{"a", "b", "c"}, {a, b, "x"}, {b, a, "y"}}
		text := writeTable(cells, rune(delimiters[style%4]), int(style/4%3))
		_ = readExactly(t, cells, text, Options{}) // TSV can be ambiguous
		if err := readExactly(t, cells, text, Options{Quotes: QuotesCSV}); err != nil {
			t.Errorf("%q is refused: %v", text, err)
		}
	})
}
