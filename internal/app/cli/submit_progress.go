package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/terminal"
)

const (
	// submitLogInterval is the time between lines of progress without a terminal.
	submitLogInterval = 10 * time.Second
	// stallInterval is how long the counts stand still before the flow is asked why.
	stallInterval = 5 * time.Second
)

// byteCounter counts what is written to it.
type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(p []byte) (int, error) {
	c.Add(int64(len(p)))
	return len(p), nil
}

// showProgress prints the counts, and why they do not change, until stop is called.
func (r *submitReport) showProgress(ctx context.Context, flow *client.Flow) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var running sync.WaitGroup
	every := func(interval time.Duration, f func()) {
		running.Go(func() {
			for ticks := time.Tick(interval); ; {
				select {
				case <-ctx.Done():
					return
				case <-ticks:
					f()
				}
			}
		})
	}
	switch {
	case r.flags.quiet:
	case isTerminal(r.cmd.ErrOrStderr()):
		every(terminalProgressInterval, func() { r.locked(r.redrawProgress) })
	default:
		every(submitLogInterval, func() { r.locked(func() { r.say(r.progress()) }) })
	}
	if r.flags.wait && !r.flags.quiet {
		every(warningCheckInterval, func() { r.readRunning(ctx, flow) })
	}
	if r.flags.wait {
		running.Go(func() {
			watchWarning(ctx, func() string { return r.warning(ctx, flow) }, func(warning string) {
				r.locked(func() {
					r.clearProgress()
					printWarning(r.cmd, warning)
				})
			})
		})
	}
	var before submitSummary
	var reason string
	every(stallInterval, func() {
		var stalled bool
		r.locked(func() {
			s := r.summary
			stalled = s == before && (len(r.pending) > 0 || r.flags.wait && s.unfinished() > 0)
			before = s
		})
		if !stalled {
			return
		}
		if status, err := flow.Status(ctx); err == nil && status.Diagnosis.Health != client.HealthOK && status.Diagnosis.Reason != reason {
			reason = status.Diagnosis.Reason
			r.notef("%s", status.Diagnosis)
		}
	})
	return func() { cancel(); running.Wait() }
}

// warning returns the producer's warning that the jobs keep failing, or "". Errors are left to the
// requests that submit and collect.
func (r *submitReport) warning(ctx context.Context, flow *client.Flow) string {
	var batch, oldest string
	r.locked(func() {
		batch = r.summary.Batch
		// Until a job has joined the caller's batch, its name could find another person's.
		if batch == "" && r.summary.New > 0 && !r.flags.replace {
			batch = r.batch
		}
		// Known jobs may be in earlier batches.
		if batch == "" || r.summary.Known > 0 {
			oldest = r.oldest()
		}
	})
	if batch != "" {
		if b, _ := flow.Batch(ctx, batch); b.Warning != "" {
			return b.Warning
		}
	}
	if oldest == "" {
		return ""
	}
	job, _ := flow.Job(ctx, oldest)
	return job.Warning
}

func (r *submitReport) readRunning(ctx context.Context, flow *client.Flow) {
	var id string
	r.locked(func() { id = r.oldest() })
	job, _ := flow.Job(ctx, id) // without a job, nothing is shown
	r.locked(func() { r.running = runningText(job) })
}

// waiting says why no job can be stored or collected. The progress repeats that it waits.
func (r *submitReport) waiting(cause error) {
	r.locked(func() {
		r.waitsFor = "the flow"
		r.sayOnce("Waiting, and trying again: " + cause.Error())
	})
}

// The remaining methods need r.mu.

// oldest returns the id of the first unfinished job, or "".
func (r *submitReport) oldest() string {
	if len(r.unfinished) == 0 {
		return ""
	}
	return r.unfinished[slices.Min(slices.Collect(maps.Keys(r.unfinished)))].ID
}

func (r *submitReport) progress() string {
	text := "So far " + r.counts()
	if r.flags.wait {
		text += unlessZero("; %d unfinished", r.summary.unfinished()) + unlessZero(", of which %d failed an attempt", r.retrying)
	}
	if read := r.bytesRead.Load(); read < r.bytesTotal {
		text += fmt.Sprintf(" (%d%% read)", 100*read/r.bytesTotal)
	}
	return text + unlessZero(", one %s", terminal.Line(r.running)) + unlessZero(", waiting for %s", r.waitsFor)
}

func (r *submitReport) redrawProgress() {
	// Without a job there is nothing to show, and a person may be typing one.
	if r.sent > 0 && (len(r.pending) > 0 || r.flags.wait || !isTerminal(r.cmd.InOrStdin()) || r.bytesTotal > 0) {
		r.progressShown = true
		const wrapOff, wrapOn = "\x1b[?7l", "\x1b[?7h" // a line that wraps could not be cleared
		fmt.Fprint(r.cmd.ErrOrStderr(), wrapOff+clearLine+r.progress()+wrapOn)
	}
}

func (r *submitReport) clearProgress() {
	if r.progressShown {
		r.progressShown = false
		fmt.Fprint(r.cmd.ErrOrStderr(), clearLine)
	}
}
