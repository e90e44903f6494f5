package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/textenc"
)

const (
	outputYAML = "yaml"
	outputCSV  = "csv"
)

// output is the flag --output. Its format is empty for text for people.
type output struct{ format string }

// add registers the flag, and refuses an unknown format before the command runs. The command prints
// the formats in more by itself.
func (o *output) add(cmd *cobra.Command, more ...string) {
	formats := slices.Concat(more, []string{outputJSON, outputYAML})
	allButYAML := strings.Join(formats[:len(formats)-1], ", ")
	cmd.Flags().StringVarP(&o.format, "output", "o", "", allButYAML+" or yaml; without it, text for people")
	must(cmd.RegisterFlagCompletionFunc("output", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp)))
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if o.format != "" && !slices.Contains(formats, o.format) {
			return usagef("--output %s: %s and yaml are known", o.format, allButYAML)
		}
		return nil
	}
}

// print writes a value as JSON or YAML. Like kubectl, it leaves out an object's managed fields.
func (o *output) print(out io.Writer, value any) error {
	if object, ok := value.(metav1.Object); ok {
		object.SetManagedFields(nil)
	}
	text, err := json.MarshalIndent(value, "", "    ")
	if err == nil && o.format == outputYAML {
		text, err = terminal.YAML(text)
	} else {
		text = append(terminal.JSON(text), '\n')
	}
	if err != nil {
		return fmt.Errorf("encoding the answer: %w", err)
	}
	_, err = out.Write(text)
	return err
}

// printOr prints a value if a format is set, and otherwise text, which is escaped already.
func (o *output) printOr(out io.Writer, value any, text string) error {
	if o.format != "" {
		return o.print(out, value)
	}
	_, err := io.WriteString(out, text)
	return err
}

// printNext writes one value of a stream: a line of JSON, or a YAML document.
func (o *output) printNext(out io.Writer, value any) error {
	if o.format == outputYAML {
		fmt.Fprintln(out, "---")
		return o.print(out, value)
	}
	text, err := json.Marshal(value)
	if err == nil {
		_, err = out.Write(append(terminal.JSON(text), '\n'))
	}
	return err
}

// printContent writes a payload or a result: escaped on a terminal, and otherwise byte for byte.
func printContent(out io.Writer, content client.Content) error {
	_, err := out.Write(escapedFor(out, content.Body))
	return err
}

// escapedFor returns whole lines of escaped text if out is a terminal, and otherwise body.
func escapedFor(out io.Writer, body []byte) []byte {
	if len(body) == 0 || !isTerminal(out) {
		return body
	}
	return []byte(strings.TrimSuffix(terminal.Text(string(body)), "\n") + "\n")
}

// byteOrderMark returns what starts CSV on out. Without it, Excel does not read a file as UTF-8.
func byteOrderMark(out io.Writer) string {
	if isTerminal(out) {
		return ""
	}
	return textenc.BOM
}

// isTerminal reports whether a command's input or output is a terminal. Tests replace it.
var isTerminal = func(stream any) bool {
	file, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(file.Fd()))
}
