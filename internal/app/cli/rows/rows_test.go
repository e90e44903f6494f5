package rows

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"testing"
	"testing/iotest"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/charmap"
	"golang.org/x/text/encoding/unicode"

	"github.com/workpulling/workpulling/runtime/protocol"
)

type format func(io.Reader, Options) iter.Seq[Row]

// describe returns "position payload id key" for a job, and "position line N: cause" for an error.
func describe(rows iter.Seq[Row]) (all []string) {
	for row := range rows {
		if row.Err != nil {
			all = append(all, fmt.Sprintf("%d line %d: %v", row.Position, row.Line, row.Err))
		} else {
			all = append(all, strings.TrimSpace(fmt.Sprintf("%d %s %s %s", row.Position, row.Payload, row.ID, row.Key)))
		}
	}
	return all
}

func utf16(text string, order unicode.Endianness, bom unicode.BOMPolicy) string {
	encoded, _ := unicode.UTF16(order, bom).NewEncoder().String(text)
	return encoded
}

func TestCSVGivesTheSameJobsHoweverItIsSaved(t *testing.T) {
	const clean = "name,price,note\nZoë,\"1,5\",\"a\n\nb\"\n<Al>,2,\n<Al>,2,\n"
	want := []string{
		`1 {"name":"Zoë","price":"1,5","note":"a\n\nb"}`,
		`2 {"name":"<Al>","price":"2","note":""}`,
		`3 {"name":"<Al>","price":"2","note":""}`,
	}
	semicolons := strings.NewReplacer(`"1,5"`, "1,5", ",", ";").Replace(clean)
	for name, text := range map[string]string{
		"clean":            clean,
		"no last newline":  strings.TrimSpace(clean),
		"BOM":              "\ufeff" + clean,
		"UTF-16LE":         utf16(clean, unicode.LittleEndian, unicode.UseBOM),
		"UTF-16BE":         utf16(clean, unicode.BigEndian, unicode.UseBOM),
		"CRLF and Ctrl-Z":  strings.ReplaceAll(clean, "\n", "\r\n") + "\x1a",
		"CR":               strings.ReplaceAll(clean, "\n", "\r"),
		"semicolons":       semicolons,
		"tabs":             strings.ReplaceAll(semicolons, ";", "\t"),
		"sep line":         "sep=;\r\n" + semicolons,
		"empty rows":       "\n,,\n" + strings.ReplaceAll(clean, "2,\n", "2,\n\n,,\n \n"),
		"empty columns":    ",name,price,note,,\n,Zoë,\"1,5\",\"a\n\nb\",,\n,<Al>,2,,,\n,<Al>,2,,,\n",
		"spaces":           strings.ReplaceAll(semicolons, ";", "; "),
		"title":            "Prices\n\n" + clean,
		"padded title":     "Prices, March;;\n;;\n" + semicolons,
		"spaces in header": strings.Replace(clean, ",price", ", price ", 1),
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(want, describe(CSV(iotest.OneByteReader(strings.NewReader(text)), Options{}))); diff != "" {
				t.Errorf("rows (-want +got):\n%s", diff)
			}
		})
	}
}

func TestRows(t *testing.T) {
	long := strings.Repeat("x", protocol.MaxPayloadBytes+1)
	fields := Options{IDField: "id", KeyField: "k"}
	for _, c := range []struct {
		name    string
		read    format
		text    string
		options Options
		// want has the start of each row's description.
		want []string
	}{
		{"text", Lines, "\ufeff[a] x\r\n\r\n b\rb\n", Options{}, []string{"1 [a] x", "2  b", "3 b"}},
		{"broken JSON", Lines, "{\"a\":\n\n {\"a\":1}\n", Options{}, []string{"1 line 1: the line is not JSON", `2 {"a":1}`}},
		{"text with a brace", Lines, "{a}", Options{ContentType: "text/plain"}, []string{"1 {a}"}},
		{"indented JSON", Lines, "[\n 1\n]", Options{}, []string{"0 line 1: this JSON spans lines"}},
		{"JSON array", Lines, "[\n{}\n]", Options{ContentType: jsonType}, []string{"0 line 1: this JSON spans lines"}},
		{"NUL", Lines, "a\nb\x00", Options{}, []string{"1 a", "2 line 2: the text has a NUL"}},
		{"JSON fields", Lines, `{"id":12345678901234567890,"k":"a"}` + "\n{\"id\":null}\n[]\n{\"id\":\"x\",\"k\":{}}", fields, []string{
			`1 {"id":12345678901234567890,"k":"a"} 12345678901234567890 a`, `2 line 2: the field "id"`, "3 line 3: the line is not a JSON object", `4 line 4: the field "k"`,
		}},
		{"long line", Lines, "a\r\n" + long + "\r\n\xe9\nb", Options{}, []string{"1 a", "2 line 2: it is larger", "3 line 3: the text is not UTF-8", "4 b"}},
		{"UTF-16 without BOM", Lines, utf16("a\nb", unicode.LittleEndian, unicode.IgnoreBOM), Options{}, []string{"0 line 1: this is not UTF-8"}},
		{"nothing", CSV, "\n,,\n", Options{}, nil},
		{"only a header", CSV, "a,b\n", Options{}, nil},
		{"workbook", CSV, "PK\x03\x04\x14\x00", Options{}, []string{"0 line 1: this is a workbook"}},
		{"Windows-1252", CSV, "a,b\n\xe9,1\nx,2", Options{}, []string{"1 line 2: the text is not UTF-8", `2 {"a":"x","b":"2"}`}},
		{"named encoding", CSV, "a,b\n\xe9,\x80", Options{Encoding: charmap.Windows1252}, []string{`1 {"a":"é","b":"€"}`}},
		{"CSV fields", CSV, "id,k\n 7 ,a\n,b\n", fields, []string{`1 {"id":" 7 ","k":"a"} 7 a`, `2 line 3: the field "id"`}},
		{"unknown field", CSV, "ID,k\n1,2", fields, []string{`0 line 1: the header has no column "id"`}},
		{"duplicate name", CSV, "a,b,a\n1,2,3", Options{}, []string{"0 line 1: columns 1 and 3"}},
		{"empty name", CSV, "a,,c\n1,2,3", Options{}, []string{"1 line 2: column 2 has a value and no name"}},
		{"no header", CSV, "1,x\n2,y", Options{}, []string{"0 line 1: it is unclear"}},
		{"title like a header", CSV, "Prices, March\na,b,c\n1,2,3", Options{}, []string{"0 line 1: it is unclear"}},
		{"given header", CSV, "Prices, March\na,b,c\n1,2,3", Options{HeaderLine: 2}, []string{`1 {"a":"1","b":"2","c":"3"}`}},
		{"one column", CSV, "name\nx;y\nz\nw", Options{}, []string{`1 {"name":"x;y"}`, `2 {"name":"z"}`, `3 {"name":"w"}`}},
		{"one column with commas", CSV, "price\n1,5\n2,5", Options{}, []string{"0 line 2: it is unclear"}},
		{"title above one column", CSV, "Names\n\nname\nx", Options{}, []string{"0 line 1: it is unclear"}},
		{"bad rows", CSV, "a,b\n1,\"open\n2,\"x\"\n3\n4,5\" disk\n5,x,y\na,b\n6,x\n7,\"open\n8,x\n", Options{}, []string{
			"1 line 2: a quoted cell", `2 {"a":"2","b":"x"}`, "3 line 4: the row has only 1", "4 line 5: a cell has a quote",
			"5 line 6: column 3", "6 line 7: the row repeats", `7 {"a":"6","b":"x"}`, "8 line 9: a quoted cell", `9 {"a":"8","b":"x"}`,
		}},
		{"two delimiters", CSV, "a;b,c\nx;y,z", Options{}, []string{"0 line 1: both ',' and ';'"}},
		{"two delimiters in .tsv", CSV, "a\tb,c,d\nx\ty,z,w", Options{TSV: true}, []string{`1 {"a":"x","b,c,d":"y,z,w"}`}},
		{"given delimiter", CSV, "a;b,c\nx;y,z", Options{Delimiter: ';'}, []string{`1 {"a":"x","b,c":"y,z"}`}},
		{"lists in a column", CSV, "a,b\nx,p;q;r\ny,1;2;3", Options{}, []string{`1 {"a":"x","b":"p;q;r"}`, "2 {"}},
		{"table in a cell", CSV, "a,b\nx,\"\n\nc;d\n" + strings.Repeat("1;2\n", 20_000) + `"`, Options{}, []string{`1 {"a":"x","b":"\n\nc;d\n1;2`}},
		{"title or one column", CSV, "tags\na;b\nc;d\ne;f", Options{}, []string{"0 line 2: it is unclear"}},
		{"given single column", CSV, "tags\na,b\nc,d", Options{HeaderLine: 1}, []string{`1 {"tags":"a,b"}`, `2 {"tags":"c,d"}`}},
		{"prose", CSV, "text\nHi, Al\nb\nc", Options{}, []string{`1 {"text":"Hi, Al"}`, "2 {", "3 {"}},
		{"title above numbers", CSV, "Orders\nid;item\n1;tea\n2;rice", Options{}, []string{`1 {"id":"1","item":"tea"}`, "2 {"}},
		{"title as wide as the table", CSV, "Prices, March\n\na,b\nx,y", Options{}, []string{"0 line 1: it is unclear"}},
		{"long name", CSV, long[:maxNameBytes+1] + ",b\nx,y", Options{}, []string{"0 line 1: a column's name is longer than 64 KiB"}},
		{"long cell without a header", CSV, long[:maxNameBytes+1], Options{NoHeader: true}, []string{`1 {"column1":"xxx`}},
		{"long name twice", CSV, strings.Repeat(long[:200]+",", 2), Options{}, []string{`0 line 1: columns 1 and 2 of the header are both named "` + long[:100] + `";`}},
		{"some columns", CSV, "a,B\nx,y", Options{OnlyColumns: []string{"b"}}, []string{`1 {"B":"y"}`}},
		{"none of the columns", CSV, "a,b\nx,y", Options{OnlyColumns: []string{"c"}}, []string{`1 {}`}},
		{"long title", CSV, strings.Repeat("# note\n", 2*sampleRecords) + "a,b\nx,y", Options{}, []string{`1 {"a":"x","b":"y"}`}},
		{"title above quoted cells", CSV, "Orders\na;b\nx;\"y;z\"", Options{}, []string{`1 {"a":"x","b":"y;z"}`}},
		{"title above a sparse table", CSV, "List\na,b\n\"x,y\",1\nz,\nz,", Options{}, []string{`1 {"a":"x,y","b":"1"}`, `2 {"a":"z","b":""}`, "3 {"}},
		{"ragged", CSV, "a;b;c\n1;2\n3;4", Options{}, []string{"0 line 1: ';' splits"}},
		{"pandas", CSV, ",a\n0,x", Options{IDField: "column1"}, []string{`1 {"column1":"0","a":"x"} 0`}},
		{"R", CSV, "\"\";\"a\"\n\"Fiat\";1,5", Options{}, []string{`1 {"column1":"Fiat","a":"1,5"}`}},
		{"number in the first row", CSV, "Ann,a@x.invalid,30\nBob,,41", Options{}, []string{"0 line 1: it is unclear which line"}},
		{"address in the first row", CSV, "Ann,a@x.invalid\nBob,b@x.invalid", Options{}, []string{"0 line 1: it is unclear which line"}},
		{"time in the first row", CSV, "Ann,2024-01-02 10:00\nBob,2024-03-04 11:30", Options{}, []string{"0 line 1: it is unclear which line"}},
		{"year in the first row", CSV, "Ann,1990\nBob,1985", Options{}, []string{"0 line 1: it is unclear which line"}},
		{"years and dates as names", CSV, "a,2023,2024-01-31\nx,2000,1\ny,7,2", Options{}, []string{`1 {"a":"x","2023":"2000","2024-01-31":"1"}`, "2 {"}},
		{"months as names", CSV, "a,1,2,3\nx,7,8,9", Options{}, []string{`1 {"a":"x","1":"7"`}},
		{"pandas without names", CSV, ",0,1\n0,7,8", Options{}, []string{`1 {"column1":"0","0":"7","1":"8"}`}},
		{"paths below a name", CSV, "path\nhome|shoes\ncart|404\nshop|500", Options{}, []string{"0 line 2: it is unclear which line"}},
		{"paths with the same start", CSV, "Path\nhome|shoes\nhome|404\nshop|500", Options{}, []string{"0 line 2: it is unclear which line"}},
		{"row names", CSV, "\"a\"\t\"b\"\n\"Fiat\"\t1\t2", Options{}, []string{`1 {"column1":"Fiat","a":"1","b":"2"}`}},
		{"row names and empty cells", CSV, "\"a\"\t\"b\"\n\"x\"\t1\t\n\"y\"\t2\t3", Options{Delimiter: '\t', HeaderLine: 1}, []string{`1 {"column1":"x","a":"1","b":""}`, "2 {"}},
		{"row names and one column", CSV, "\"a\"\n\"x\"\t1", Options{HeaderLine: 1}, []string{`1 {"column1":"x","a":"1"}`}},
		{"row names or a last delimiter", CSV, "\"a\"\t\"b\"\n\"1\"\t7\t\n\"2\"\t8\t", Options{}, []string{"0 line 1: it is unclear which column"}},
		{"row names or a title", CSV, "\"a\"\t\"b\"\n\"c\"\t\"d\"\t\"e\"\n\"x\"\t1\t2", Options{}, []string{"0 line 1: it is unclear which line"}},
		{"row names without quotes", CSV, "a\tb\nx\t1\t2", Options{}, []string{"0 line 1: it is unclear which column"}},
		{"last delimiter", CSV, "\"a\"\t\"b\"\n\"x\"\t1\t", Options{}, []string{`1 {"a":"x","b":"1"}`}},
		{"last delimiter and a bad row", CSV, "a,b\n1,x,\n2,y,z,\n3,x,", Options{}, []string{`1 {"a":"1","b":"x"}`, "2 line 3: column 3", "3 {"}},
		{"JSON Lines as CSV", CSV, "{\"a\":1,\"b\":2}\n{\"a\":3,\"b\":4}", Options{}, []string{"0 line 1: this is JSON, not CSV; use --lines"}},
		{"spaces between cells", CSV, "\"a\" \"b\"\n\"1\" \"x y\" 2", Options{}, []string{`0 line 1: the cells are separated by spaces; add --delimiter " "`}},
		{"space as the delimiter", CSV, "\"a\" \"b\"\n\"1\" \"x y\" 2", Options{Delimiter: ' '}, []string{`1 {"column1":"1","a":"x y","b":"2"}`}},
		{"without header", CSV, "1,\n1,\n", Options{NoHeader: true}, []string{`1 {"column1":"1","column2":""}`, "2 {"}},
		{"list of URLs", CSV, "http://a.invalid\nhttp://b.invalid", Options{}, []string{"0 line 1: it is unclear"}},
		{"plain TSV", CSV, "a\tb\n1\t\"x\"\n2\t5\" y\n3\t\"z", Options{}, []string{`1 {"a":"1","b":"\"x\""}`, `2 {"a":"2","b":"5\" y"}`, `3 {"a":"3","b":"\"z"}`}},
		{"plain TSV after the sample", CSV, "a\tb\n1\t5\"\n2\t\"x\"", Options{Delimiter: '\t', HeaderLine: 1}, []string{`1 {"a":"1","b":"5\""}`, "2 line 3: it is unclear whether the quotes"}},
		{"one TSV row or two", CSV, "a\tb\n1\t\"x\n2\t5\"", Options{}, []string{"1 line 2: it is unclear whether the quotes"}},
		{"quotes as text", CSV, "a,b\n1,\"x\"", Options{Quotes: QuotesNone}, []string{`1 {"a":"1","b":"\"x\""}`}},
		{"broken cell with lines", CSV, "a,b\n1,x\n2,\"Hi\nyou, there\nsay \"x\"\nbye, me\"", Options{}, []string{"1 {", "2 line 3: a quoted cell"}},
		{"broken first line of a cell", CSV, "a,b\n1,x\n2,\"say \"x\" to\nyou, there\nbye\"", Options{}, []string{"1 {", "2 line 3: a quoted cell"}},
		{"cell with too many lines", CSV, "a,b\n1,\"" + strings.Repeat("x,y\n", maxRecordLines) + `"`, Options{}, []string{"1 line 2: a quoted cell does not end within"}},
		{"other line ends in a cell", CSV, "a,b\n\"x\ry\",\"\r\n\n\"", Options{}, []string{`1 {"a":"x\ry","b":"\r\n\n"}`}},
		{"array over lines", Lines, "[{\"a\":1},\n{\"a\":2}]", Options{}, []string{"0 line 1: this JSON spans lines"}},
		{"later JSON over lines", Lines, "{}\n{\"a\":[\n1,\n2\n]}", Options{}, []string{"1 {}", "0 line 2: this JSON spans lines"}},
		{"wrongly named UTF-8", Lines, "\xe9", Options{Encoding: unicode.UTF8}, []string{"1 line 1: the text is not UTF-8"}},
		{"undefined byte", Lines, "\x81", Options{Encoding: charmap.Windows1252}, []string{"1 line 1: the text has a byte"}},
		{"long row", CSV, "a,b\n1,2\n1,\"x\n" + long + "\n3,4", Options{}, []string{`1 {`, "2 line 3: a quoted cell"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			got := describe(c.read(strings.NewReader(c.text), c.options))
			for i := range min(len(got), len(c.want)) {
				if strings.HasPrefix(got[i], c.want[i]) {
					got[i] = c.want[i]
				}
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("rows (-want +got):\n%s", diff)
			}
		})
	}
}

func TestReadErrorEndsTheRowsAndIsReported(t *testing.T) {
	broken := errors.New("broken")
	for _, read := range []format{Lines, CSV} {
		var last Row
		for last = range read(io.MultiReader(strings.NewReader("a,b\n"+strings.Repeat("1,2\n", sampleRecords)+"3,cut"), iotest.ErrReader(broken)), Options{}) {
			if bytes.Contains(last.Payload, []byte("cut")) {
				t.Errorf("half a row became the job %s", last.Payload)
			}
		}
		if !errors.Is(last.Err, broken) {
			t.Errorf("the last row is %+v, want the reader's error", last)
		}
	}
}

func FuzzRows(f *testing.F) {
	for _, seed := range []string{"a,b\n1,\"2\n3\"\n", "sep=;\rT;\ra;b\r1;2", "{\"a\":1}\n[", "\xff\xfea\x00", "T\n\"a,b\n,\n1,\xe9", "\ta\n0\t5\"\n1\t\"x"} {
		f.Add(seed, "", uint8(0))
	}
	f.Add("{\"a\": 1.0}\n{\"a\":null}\n{}\n2", "a", uint8(128))
	f.Fuzz(func(t *testing.T, text, field string, flags uint8) {
		options := Options{
			IDField: field, HeaderLine: int(flags % 4), NoHeader: flags%8 == 4, TSV: flags&8 != 0,
			Quotes: []Quotes{"", QuotesCSV, QuotesNone}[flags/16%3],
		}
		if flags&128 != 0 {
			options.PayloadField, options.Scalars = field, true
		}
		for _, read := range []format{Lines, CSV} {
			var before Row
			for row := range read(strings.NewReader(text), options) {
				if row.Position > 0 && (row.Position != before.Position+1 || row.Line <= before.Line) {
					t.Fatalf("%+v follows %+v", row, before)
				}
				valid := len(row.Payload) > 0 && utf8.Valid(row.Payload) && (row.ContentType != jsonType || json.Valid(row.Payload))
				if before = row; row.Err == nil && (!valid || (row.ID == "") != (field == "")) {
					t.Fatalf("invalid job %+v", row)
				}
			}
		}
	})
}
