// Command docsection lets a script replace its section of a results file with standard input.
// COMMAND, if given, is how to repeat the measurement, and opens the section with the commit.
//
//	go run ./hack/docsection FILE SECTION [COMMAND] <text
package main

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/workpulling/workpulling/internal/base/docgen"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "docsection:", err)
		os.Exit(2)
	}
}

func run(args []string) error {
	if len(args) != 2 && len(args) != 3 {
		return errors.New("usage: docsection FILE SECTION [COMMAND] <text")
	}
	text, err := io.ReadAll(os.Stdin)
	if err != nil {
		return err
	}
	var origin string
	if len(args) == 3 {
		origin = docgen.Provenance(args[2], docgen.Commit())
	}
	return docgen.Replace(args[0], args[1], origin+string(text))
}
