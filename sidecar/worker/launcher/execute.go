package launcher

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"time"

	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

const (
	// exitReject is EX_DATAERR of sysexits.h.
	exitReject = 65
	// maxGrace is the longest time between SIGTERM and SIGKILL.
	maxGrace = 10 * time.Second
)

// The causes for stopping a command.
var (
	errTimedOut    = errors.New("the job timed out")
	errCancelled   = errors.New("the job was cancelled")
	errSidecarLost = errors.New("the stream to the sidecar ended")
)

func stopCause(reason appv1.CancelReason) error {
	if reason == appv1.CancelReason_CANCEL_REASON_TIMEOUT {
		return errTimedOut
	}
	return errCancelled
}

// stopGrace is at most half the job's timeout, because the sidecar treats a handler as hung if it
// has not answered after its timeout a second time.
func stopGrace(d *appv1.Delivery) time.Duration {
	if timeout := d.GetTimeoutMilliseconds(); timeout > 0 {
		return min(time.Duration(timeout)*time.Millisecond/2, maxGrace)
	}
	return maxGrace
}

// execute runs the command for one delivery.
func (l *launcher) execute(ctx context.Context, a *attempt, d *appv1.Delivery, environ []string) *appv1.Outcome {
	prefix := "[" + textenc.Printable(d.GetMessageId()) + "]"
	logf := func(format string, args ...any) {
		l.log.Printf("%s launcher: attempt %d: %s", prefix, d.GetAttempt(), textenc.Printable(fmt.Sprintf(format, args...)))
	}
	outcome := &appv1.Outcome{DeliveryId: d.GetId(), Result: appv1.Result_RESULT_NACK}
	stdin, err := openInput(filepath.Dir(l.Socket), d.GetPayload())
	if err != nil {
		outcome.Reason = "the payload cannot be stored for standard input: " + textenc.Printable(err.Error())
		logf("%s", outcome.Reason)
		return outcome
	}
	defer stdin.Close()
	d.Payload = nil // the file counts against the container's memory too
	stdout := &resultBuffer{limit: int64(d.GetMaxResultBytes())}
	stderr := &errorLog{emit: func(line []byte) { l.log.Printf("%s %s", prefix, line) }}
	kept := &jobLog{limit: int(d.GetMaxLogBytes()), report: a.report}
	killsBefore := oomKills(os.DirFS(cgroupRoot))
	state, err := process{
		argv: l.Argv, environ: environ, stdin: stdin, stdout: stdout, stderr: io.MultiWriter(kept, stderr),
		grace: stopGrace(d), track: l.Track, logf: logf, signals: a.drain.signals, shutdown: l.shutdown,
	}.run(ctx)
	stderr.flush()
	kept.flush()
	ranOutOfMemory := func() bool { return oomKills(os.DirFS(cgroupRoot)) > killsBefore }

	retryAfter := a.retryAfter.Load()
	if code := state.ExitCode(); retryAfter != nil && (code == 0 || code == exitReject) {
		logf("%s has no effect, because the command exited with code %d; exit with %d for a later try", verbRetry, code, exitRetry)
	}
	var reason string
	switch {
	case err != nil:
		reason = startFailure(l.Argv[0], err)
	case state.Success():
		outcome.Result = appv1.Result_RESULT_CONFIRMED
		stdout.fill(outcome)
		return outcome
	case ctx.Err() != nil:
		// The exit code of a stopped command says nothing about the job, so it never rejects.
		reason = fmt.Sprintf("%v, and %s", context.Cause(ctx), describeExit(state))
	case state.ExitCode() == exitReject && isClosed(l.shutdown):
		reason = "the worker stopped, and " + describeExit(state)
	case state.ExitCode() != exitReject && retryAfter == nil && a.drain.handedBack(state) && !ranOutOfMemory():
		outcome.Result, reason = appv1.Result_RESULT_DELAY, describeExit(state)+" after the drain signal"
	default:
		reason = describeExit(state)
		if state.ExitCode() == exitReject {
			outcome.Result = appv1.Result_RESULT_REJECT
		} else if retryAfter != nil && state.Exited() {
			outcome.Result, outcome.RetryAfterMilliseconds = appv1.Result_RESULT_DELAY, retryAfter.Milliseconds()
			reason += " and asked for a later try"
		}
		if ranOutOfMemory() {
			outcome.OutOfMemory = true
			reason += outOfMemory
		}
	}
	logf("%s", reason)
	outcome.Reason = protocol.WithResponse(reason, stderr.lastLine())
	stderr.fill(outcome)
	return outcome
}

func describeExit(state *os.ProcessState) string {
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		return fmt.Sprintf("the command was ended by signal %d (%v)", int(status.Signal()), status.Signal())
	}
	return fmt.Sprintf("the command exited with code %d", state.ExitCode())
}
