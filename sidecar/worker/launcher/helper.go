package launcher

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/timetext"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// HelperName is the name under which commands find the launcher's program in their PATH. A program
// that calls Run must call Helper when it is started under this name.
const HelperName = "workpulling-job"

const (
	envHelperSocket = "WORKPULLING_JOB_SOCKET"
	envHelperToken  = "WORKPULLING_JOB_TOKEN"
)

const (
	verbProgress = "progress"
	verbExtend   = "extend"
	verbRetry    = "retry-after"
	verbSave     = "save-checkpoint"
	verbLoad     = "load-checkpoint"
	verbDraining = "draining"
	verbReplace  = "replace-worker"
)

// exitRetry is EX_TEMPFAIL of sysexits.h, and the helper's exit code after verbRetry. With 0, a
// script that ends with the request would confirm a job that it has not done.
const exitRetry = 75

// exitNotDraining is the helper's exit code after verbDraining outside a drain.
const exitNotDraining = 3

var errUsage = errors.New(`expected one of:
  progress PERCENT [MESSAGE]   report progress, from 0 to 100
  extend DURATION              allow at least that long from now, such as 90 or 5m
  retry-after DURATION         turn a failure into a later try; exits with 75
  replace-worker               ask for a new worker; this one starts no further job
  draining                     exit with 0 during a drain, and print the seconds left if known
  save-checkpoint [--no-wait]  store standard input for later attempts
  load-checkpoint              print the latest checkpoint, if there is one`)

type helperRequest struct {
	Token      string
	Verb       string
	Percent    float64
	Message    string
	Duration   time.Duration
	Checkpoint []byte
	NoWait     bool
}

type helperResponse struct {
	Error       string
	NotDraining bool
	Output      []byte
}

// Helper lets a command report on its job. It returns the exit code: 2 for wrong arguments, 1 for
// another failure, and exitRetry after a request for a later try.
func Helper(args []string) int {
	request, err := parseHelperArgs(args, os.Stdin)
	code := 2
	if err == nil {
		code, err = 1, callLauncher(request)
	}
	if errors.Is(err, errNotDraining) {
		return exitNotDraining
	}
	if err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", HelperName, err)
		return code
	}
	if request.Verb == verbRetry {
		return exitRetry
	}
	return 0
}

func parseHelperArgs(args []string, stdin io.Reader) (request helperRequest, err error) {
	if len(args) == 0 {
		return request, errUsage
	}
	request.Verb, args = args[0], args[1:]
	switch {
	case request.Verb == verbProgress && len(args) > 0:
		request.Percent, err = strconv.ParseFloat(args[0], 64)
		if valid := request.Percent >= 0 && request.Percent <= 100; err != nil || !valid {
			return request, fmt.Errorf("%q is not a number from 0 to 100", args[0])
		}
		request.Message = fmt.Sprintf("%.*s", 2*protocol.MaxProgressBytes, strings.Join(args[1:], " ")) // the sidecar cuts it further, and logs that
	case request.Verb == verbExtend && len(args) == 1:
		request.Duration, err = timetext.Duration(args[0])
		if err != nil || request.Duration < time.Millisecond {
			return request, fmt.Errorf("%q is not a positive duration such as 90 or 5m", args[0])
		}
	case request.Verb == verbRetry && len(args) == 1:
		request.Duration, err = timetext.Duration(args[0])
		if err != nil || request.Duration < 0 {
			return request, fmt.Errorf("%q is not a duration such as 90 or 5m", args[0])
		}
		if request.Duration > protocol.MaxRetryAfter {
			return request, fmt.Errorf("%q is more than the longest delay, 3650 days", args[0])
		}
	case request.Verb == verbSave && len(args) <= 1:
		request.NoWait = len(args) == 1
		if request.NoWait && args[0] != "--no-wait" {
			return request, errUsage
		}
		if request.Checkpoint, err = io.ReadAll(io.LimitReader(stdin, protocol.MaxCheckpointBytes+1)); err != nil {
			return request, fmt.Errorf("reading the checkpoint: %w", err)
		}
		if len(request.Checkpoint) > protocol.MaxCheckpointBytes {
			return request, fmt.Errorf("a checkpoint can have at most %d bytes", protocol.MaxCheckpointBytes)
		}
	case request.Verb != verbLoad && request.Verb != verbDraining && request.Verb != verbReplace || len(args) > 0:
		return request, errUsage
	}
	return request, nil
}

func callLauncher(request helperRequest) error {
	if request.Token = os.Getenv(envHelperToken); request.Token == "" {
		return fmt.Errorf("%s is not set: only the command of a job can use this program", envHelperToken)
	}
	conn, err := net.Dial("unix", os.Getenv(envHelperSocket))
	if err != nil {
		return fmt.Errorf("connecting to the launcher: %w", err)
	}
	defer conn.Close()
	if err := json.NewEncoder(conn).Encode(request); err != nil {
		return fmt.Errorf("writing to the launcher: %w", err)
	}
	var response helperResponse
	if err := json.NewDecoder(conn).Decode(&response); err != nil {
		return fmt.Errorf("reading the launcher's response: %w", err)
	}
	if response.NotDraining {
		return errNotDraining
	}
	if response.Error != "" {
		return errors.New(response.Error)
	}
	_, err = os.Stdout.Write(response.Output)
	return err
}
