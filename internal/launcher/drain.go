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
const exitSignalBase = 128

var errNotDraining = errors.New("the worker is not draining")

// drainState is what one command has been told about its worker's drain.
type drainState struct {
	signals chan syscall.Signal

	mu       sync.Mutex
	draining bool
	deadline time.Time      // zero if unknown
	signal   syscall.Signal // 0 until one is sent
	saved    bool           // a checkpoint has followed the signal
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

func (d *drainState) checkpointSaved() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.saved = d.signal != 0
}

// handedBack reports whether a failed command has ended in answer to the drain signal. Another
// signal, such as that of an out-of-memory kill, is a failure even after a checkpoint.
func (d *drainState) handedBack(state *os.ProcessState) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	code := state.ExitCode()
	if status, ok := state.Sys().(syscall.WaitStatus); ok && status.Signaled() {
		code = exitSignalBase + int(status.Signal())
	}
	answered := code == exitRetry || code == exitSignalBase+int(d.signal)
	return d.signal != 0 && answered || d.draining && d.saved && code < exitSignalBase
}
