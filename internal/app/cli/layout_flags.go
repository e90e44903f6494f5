package cli

import (
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/text/encoding/htmlindex"

	"github.com/workpulling/workpulling/internal/app/cli/rows"
)

// layoutFlags say how a file is split into rows and cells. The errors of package rows name them as
// remedies, so every command that reads CSV has them.
type layoutFlags struct {
	encoding, delimiter string
	// read is completed by parseLayout.
	read rows.Options
}

func (f *layoutFlags) addLayout(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&f.encoding, "encoding", "", "the rows' `encoding`, such as windows-1252 (default: UTF-8, or as the byte order mark says)")
	flags.StringVar(&f.delimiter, "delimiter", "", "the `character` between CSV cells, or tab (default: detected)")
	flags.IntVar(&f.read.HeaderLine, "header-line", 0, "the `number` of the line with the CSV header (default: detected)")
	flags.BoolVar(&f.read.NoHeader, "no-header", false, "the first CSV row is a job too; the columns are column1, column2 and so on")
	flags.StringVar((*string)(&f.read.Quotes), "quotes", "", "the `style` of quotes: csv if they enclose cells, none if they are text (default: csv, or detected with tabs)")
}

func (f *layoutFlags) parseLayout(cmd *cobra.Command) (err error) {
	given := cmd.Flags().Changed
	switch {
	case f.read.NoHeader && given("header-line"):
		return usagef("--no-header and --header-line exclude each other")
	case given("quotes") && f.read.Quotes != rows.QuotesCSV && f.read.Quotes != rows.QuotesNone:
		return usagef("--quotes %q: give csv or none", f.read.Quotes)
	case given("header-line") && f.read.HeaderLine < 1:
		return usagef("--header-line counts from 1")
	}
	if given("encoding") {
		if f.read.Encoding, err = htmlindex.Get(f.encoding); err != nil {
			return usagef("--encoding %q is not known; examples are windows-1252, utf-16le and shift_jis", f.encoding)
		}
	}
	if given("delimiter") {
		delimiter := []rune(strings.NewReplacer("tab", "\t", `\t`, "\t").Replace(f.delimiter))
		if len(delimiter) != 1 || strings.ContainsRune("\"\r\n\ufffd", delimiter[0]) {
			return usagef("--delimiter %q: give one character other than a quote, or tab", f.delimiter)
		}
		f.read.Delimiter = delimiter[0]
	}
	return nil
}
