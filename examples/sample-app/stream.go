package main

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"time"

	"github.com/workpulling/workpulling"
)

// handleDelivery does one job from the sidecar's stream.
func (w *worker) handleDelivery(ctx context.Context, d workpulling.Delivery) error {
	run := Execution{ID: rand.Text(), MessageID: d.ID, EventID: d.Attribute("id"), Source: d.Attribute("source"), Worker: w.name, Attempt: d.Attempt}
	a := attempt{cancelled: ctx.Done(), checkpoint: d.Checkpoint}
	a.save = func(percent float64, message string, extend time.Duration, checkpoint []byte) error {
		workpulling.ReportProgress(ctx, percent, message)
		workpulling.ExtendTimeout(ctx, extend)
		return workpulling.SaveCheckpoint(ctx, checkpoint)
	}
	result, err := w.execute(context.WithoutCancel(ctx), run, d.Payload, a)
	switch {
	case errors.Is(err, errNotText):
		return workpulling.Reject(err)
	case errors.Is(err, errStoreUnavailable):
		slog.Warn("the store does not answer; the job will come back", "message", run.MessageID, "error", err)
		return workpulling.RetryAfter(time.Second, errors.New("the store does not answer"))
	case err == nil && result != nil:
		workpulling.SetResult(ctx, "application/json", result)
	}
	return err
}
