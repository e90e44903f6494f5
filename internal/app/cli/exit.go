package cli

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/standalone"
)

const (
	exitFailed      = 1
	exitUsage       = 2
	exitDeadLetters = 3
	exitDataLost    = 4
	exitForbidden   = 5
	exitNotFound    = 6
	exitUnavailable = 7
	exitSignal      = 130
)

const exitCodesHelp = `Exit codes:
  0    success
  1    any other failure, or a question that was answered with no
  2    wrong arguments or flags, or --yes is needed
  3    jobs failed: a run has left a problem such as a dead letter or a held final step, or a job whose result was waited for did not succeed
  4    a salvage lost data
  5    a right is missing
  6    the flow, job or result does not exist
  7    the cluster, run or producer cannot be reached; trying again is safe
  130  interrupted

"rollout" and "set image" exit with 1 instead of 5, 6 and 7.`

// errJobsFailed marks the error of a command that waited for jobs of which some did not succeed.
var errJobsFailed = errors.New("not all jobs succeeded")

// usageError is a wrong call.
type usageError struct{ error }

func (e *usageError) Unwrap() error { return e.error }

func usagef(format string, args ...any) error { return &usageError{fmt.Errorf(format, args...)} }

// usageArgs makes wrong arguments a usage error.
func usageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if err := check(cmd, args); err != nil {
			return usagef("%w; usage: %s", err, cmd.UseLine())
		}
		return nil
	}
}

func exitCode(err error) int {
	_, usage := errors.AsType[*usageError](err)
	switch {
	case err == nil:
		return 0
	case errors.Is(err, standalone.ErrProblemsLeft), errors.Is(err, errJobsFailed):
		return exitDeadLetters
	case errors.Is(err, errDataLost):
		return exitDataLost
	case usage:
		return exitUsage
	case errors.Is(err, client.ErrForbidden):
		return exitForbidden
	case errors.Is(err, client.ErrNotFound):
		return exitNotFound
	case errors.Is(err, client.ErrUnavailable):
		return exitUnavailable
	case errors.Is(err, context.Canceled):
		return exitSignal
	}
	return exitFailed
}
