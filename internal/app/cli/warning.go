package cli

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/internal/app/jobtext"
	"github.com/workpulling/workpulling/internal/app/terminal"
	"github.com/workpulling/workpulling/internal/base/backoff"
)

const (
	// warningCheckInterval is how often a command that waits asks whether its jobs keep failing.
	warningCheckInterval = 3 * time.Second
	// warningRepeatInterval is the least time between two warnings.
	warningRepeatInterval = 5 * time.Minute
)

// warningLimiter lets the producer's warning about failing jobs through once, and then rarely.
type warningLimiter struct {
	last string
	next time.Time
}

// admit reports whether to print a warning. Its text changes with each failure, so an unchanged one
// has nothing new to say.
func (l *warningLimiter) admit(warning string, now time.Time) bool {
	if warning == "" || warning == l.last || now.Before(l.next) {
		return false
	}
	l.last, l.next = warning, now.Add(warningRepeatInterval)
	return true
}

// watchWarning polls for a warning until ctx ends, and shows those that a warningLimiter admits.
func watchWarning(ctx context.Context, poll func() string, show func(warning string)) {
	var limiter warningLimiter
	for backoff.Sleep(ctx, warningCheckInterval) {
		if warning := poll(); limiter.admit(warning, time.Now()) {
			show(warning)
		}
	}
}

func printWarning(cmd *cobra.Command, warning string) {
	fmt.Fprintln(cmd.ErrOrStderr(), "Warning:", terminal.Line(jobtext.Warning(warning)))
}

// waitForJob is flow.Wait, and says on standard error what the job does and whether it keeps failing.
func waitForJob(cmd *cobra.Command, flow *client.Flow, id string) (client.Job, error) {
	var watching sync.WaitGroup
	defer watching.Wait()
	ctx, cancel := context.WithCancel(cmd.Context())
	defer cancel()
	watching.Go(func() {
		var shown string
		watchWarning(ctx, func() string {
			job, _ := flow.Job(ctx, id) // Wait reports the errors
			if state := job.Phase + job.BlockedBy + progressText(job.Progress); job.Phase != "" && state != shown {
				shown = state
				fmt.Fprintln(cmd.ErrOrStderr(), "The job is", terminal.Line(runningText(job)+unlessZero("waiting for %s", waitsFor(ctx, flow, job))))
			}
			return job.Warning
		}, func(warning string) { printWarning(cmd, warning) })
	})
	return flow.Wait(ctx, id)
}
