package launcher

import (
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

// exitSignalBase plus a signal's number is how a shell reports that the signal ended a program.
const exitSignalBase, maxSignal = 128, 64

var errNotDraining = errors.New("the worker is not draining")

// drainState is what one command has been told about its worker's drain.
type drainState struct {
	signals chan syscall.Signal

	mu       sync.Mutex
	draining bool
	deadline time.Time      // zero if unknown
	signal   syscall.Signal // 0 until one is sent
}

// notify sends the signal at the start of a drain, and not again when its deadline changes.
func (d *drainState) notify(notice *appv1.DrainNotice) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if signal := signalNamed(notice.GetSignal()); signal != 0 && notice.GetDraining() && !d.draining {
		d.signal = signal
		select {
		case d.signals <- signal:
		default: // that of an earlier drain is still on its way
		}
	}
	d.draining, d.deadline = notice.GetDraining(), time.Time{}
	if notice.DeadlineMilliseconds != nil {
		left := time.Duration(notice.GetDeadlineMilliseconds()) * time.Millisecond
		d.deadline = time.Now().Add(left) //nolint:forbidigo // only shown
	}
}

// secondsLeft returns the output of verbDraining.
func (d *drainState) secondsLeft() ([]byte, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	switch {
	case !d.draining:
		return nil, errNotDraining
	case d.deadline.IsZero():
		return nil, nil
	}
	return fmt.Appendln(nil, int64(max(time.Until(d.deadline), 0).Seconds())), nil //nolint:forbidigo // only shown
}

// handedBack reports whether a failed command has ended in answer to the drain signal. Programs
// answer with any code, FFmpeg with 255. Only the end by another signal is a failure.
func (d *drainState) handedBack(state *os.ProcessState) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	code := state.ExitCode()
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		code = exitSignalBase + int(status.Signal())
	}
	answered := code == exitRetry || code == exitSignalBase+int(d.signal)
	signalled := code > exitSignalBase && code <= exitSignalBase+maxSignal
	return d.signal != 0 && (answered || d.draining && !signalled)
}
