package cli

import (
	"bufio"
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/internal/app/terminal"
)

var errDeclined = errors.New("not confirmed, so nothing was changed")

// confirmation asks before a command does what cannot be undone.
type confirmation struct{ yes bool }

func (c *confirmation) add(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&c.yes, "yes", "y", false, "do not ask for confirmation")
}

// ask returns nil if --yes is set or the person answers yes.
func (c *confirmation) ask(cmd *cobra.Command, question string) error {
	if c.yes {
		return nil
	}
	question = terminal.Line(question)
	if !isTerminal(cmd.InOrStdin()) {
		return usagef("nothing was changed, because standard input is no terminal on which to ask: %s Add --yes to confirm", question)
	}
	fmt.Fprint(cmd.ErrOrStderr(), question, " [y/N] ")
	answer := make(chan string, 1)
	go func() { // a read from a terminal cannot be cancelled
		line, _ := bufio.NewReader(cmd.InOrStdin()).ReadString('\n')
		answer <- strings.ToLower(strings.TrimSpace(line))
	}()
	select {
	case line := <-answer:
		if line == "y" || line == "yes" {
			return nil
		}
	case <-cmd.Context().Done():
		fmt.Fprintln(cmd.ErrOrStderr())
		return fmt.Errorf("%w, so nothing was changed", interruptedError{cmd.Context().Err()})
	}
	return errDeclined
}
