package prestop

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/sidecar/internal/drain"
)

// retryEvery is how often a missing or restarting sidecar is asked again.
const retryEvery = 100 * time.Millisecond

// reportTimeout is how long a worker that runs nothing may try to report its results. The drain
// timeout can be hours, and in a deleted namespace the producer never comes back.
const reportTimeout = 2 * time.Minute

// ErrNotDrained is returned when the time was up before the drain was over.
var ErrNotDrained = errors.New("the drain was not over in time")

// Wait asks the sidecar behind socket to drain and returns when that is done, or with ErrNotDrained after timeout. That counts from the
// start of a drain that is on already: the operator deletes a worker that is overdue with no more grace than its app needs to stop.
func Wait(ctx context.Context, socket string, timeout time.Duration) (drain.Report, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client := &http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return (&net.Dialer{}).DialContext(ctx, "unix", socket)
		},
		DisableKeepAlives: true,
	}}
	if before, err := ask(ctx, client, http.MethodGet, "/status"); err == nil {
		ctx, cancel = context.WithTimeout(ctx, timeout-time.Duration(before.DrainingSeconds)*time.Second)
		defer cancel()
	}
	go func() {
		defer cancel()
		awaitIdle(ctx, func(ctx context.Context) bool {
			report, err := ask(ctx, client, http.MethodGet, "/status")
			return err == nil && report.Running == 0
		})
	}()
	var last error
	deadline, _ := ctx.Deadline()
	for {
		left := math.Ceil(max(time.Until(deadline), 0).Seconds()) //nolint:forbidigo // the clock of ctx
		report, err := ask(ctx, client, http.MethodPost, fmt.Sprintf("/drain?timeoutSeconds=%.0f", left))
		switch {
		case err == nil && report.Drained:
			return report, nil
		case err == nil:
			return report, ErrNotDrained
		case ctx.Err() == nil:
			last = err
		}
		if !backoff.Sleep(ctx, retryEvery) {
			return announceEnd(ctx, client), errors.Join(ErrNotDrained, last)
		}
	}
}

// announceEnd tells the sidecar that the app is about to get SIGTERM, and returns its report.
func announceEnd(ctx context.Context, client *http.Client) drain.Report {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	report, _ := ask(ctx, client, http.MethodPost, "/drain?timeoutSeconds=0") // the app stops in any case
	return report
}

// awaitIdle returns when idle has held for reportTimeout, or when ctx ends.
func awaitIdle(ctx context.Context, idle func(context.Context) bool) {
	const interval = 5 * time.Second
	for left := reportTimeout; left > 0; {
		if !backoff.Sleep(ctx, interval) {
			return
		}
		left -= interval
		if !idle(ctx) {
			left = reportTimeout
		}
	}
}

func ask(ctx context.Context, client *http.Client, method, path string) (drain.Report, error) {
	request, err := http.NewRequestWithContext(ctx, method, "http://sidecar"+path, http.NoBody)
	if err != nil {
		return drain.Report{}, fmt.Errorf("building the drain request: %w", err)
	}
	answer, err := client.Do(request)
	if err != nil {
		return drain.Report{}, fmt.Errorf("asking the sidecar to drain: %w", err)
	}
	defer answer.Body.Close()
	return readReport(answer.Body)
}

// maxReport bounds the sidecar's answer, which has a few small fields.
const maxReport = 4 << 10

func readReport(body io.Reader) (report drain.Report, err error) {
	if err := json.NewDecoder(io.LimitReader(body, maxReport)).Decode(&report); err != nil {
		return drain.Report{}, fmt.Errorf("reading the sidecar's answer: %w", err)
	}
	return report, nil
}
