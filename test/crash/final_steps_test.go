//go:build crash

package crash

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/test/prober"
)

// TestFinalStepsSurviveKills is TestBatchesSurviveKills with results that expire while each step is held.
func TestFinalStepsSurviveKills(t *testing.T) { killUnderBatches(t, 2*time.Second) }

// holdPastRetention drops the last dead letter of a batch, and cancels its replacement. Both must hold
// the step. The member succeeds only when the results of all others are past their retention.
func (l *batchLedger) holdPastRetention(ctx context.Context, b *batchRecord) error {
	row := b.rows[redrivenRow]
	replace := func(delay string) func() error {
		header := b.header(redrivenRow)
		header.Set("Workpulling-Replace", "true")
		header.Set("Workpulling-Delay", delay)
		return func() error { return l.ask(ctx, http.MethodPost, "jobs", header, row.Payload, nil) }
	}
	drop := func() error {
		var letter storedJob
		if err := l.ask(ctx, http.MethodGet, pathOf(row), nil, nil, &letter); err != nil {
			return err
		}
		return l.ask(ctx, http.MethodDelete, fmt.Sprint("dead-letters/", letter.Sequence), nil, nil, nil)
	}
	cancel := func() error { return l.ask(ctx, http.MethodDelete, pathOf(row), nil, nil, nil) }
	for _, stage := range []func() error{
		func() error { return l.checkSealed(ctx, b) },
		func() error { return l.change(ctx, row, queue.StatusDeadLettered, drop) },
		func() error { return l.awaitHold(ctx, b, queue.StatusDropped) },
		func() error { return l.change(ctx, row, queue.StatusDropped, replace("1h")) },
		func() error { return l.change(ctx, row, queue.StatusStored, cancel) },
		func() error {
			prober.Pause(ctx, l.retention)
			return l.awaitHold(ctx, b, queue.StatusCancelled)
		},
		func() error { return l.change(ctx, row, queue.StatusCancelled, replace("0s")) },
	} {
		if err := stage(); err != nil {
			return err
		}
	}
	return l.awaitFinalStep(ctx, b)
}

// checkSealed submits a new member, which a batch with a step must refuse.
func (l *batchLedger) checkSealed(ctx context.Context, b *batchRecord) error {
	header := http.Header{"Idempotency-Key": {b.name + "-late"}, "Workpulling-Batch": {b.name}, "Workpulling-Fan-Out": {"true"}}
	err := repeat(ctx, func() error { return l.ask(ctx, http.MethodPost, "jobs", header, []byte("late"), nil) })
	if err == nil || !strings.Contains(err.Error(), string(jobs.BatchSealed)) {
		return errors.Join(errors.New("a member after the final step was not refused as "+string(jobs.BatchSealed)), err)
	}
	return nil
}

// awaitHold waits until the redriven row holds the step in a state, and fails if the step is released.
func (l *batchLedger) awaitHold(ctx context.Context, b *batchRecord, state string) error {
	want := jobjson.FinalStep{ID: b.step.ID, State: jobjson.StepHeld, HeldBy: b.rows[redrivenRow].MessageID(), HeldByState: state}
	return repeat(ctx, func() error {
		var got jobjson.Batch
		if err := l.ask(ctx, http.MethodGet, "batches/"+b.name, nil, nil, &got); err != nil || got.FinalStep == want {
			return err
		}
		err := fmt.Errorf("its final step is %+v, want %+v", got.FinalStep, want)
		if got.FinalStep.State == jobjson.StepWaiting || got.FinalStep.State == jobjson.StepHeld {
			return fmt.Errorf("%w: %w", errTryAgain, err)
		}
		return err
	})
}

// readAsStep answers the app, which calls it during each run of a final step.
func (l *batchLedger) readAsStep(w http.ResponseWriter, r *http.Request) {
	record, _ := l.byName.Load(strings.TrimPrefix(r.URL.Path, "/"))
	b := record.(*batchRecord)
	results, readErr := l.resultsOf(r.Context(), b)
	var step jobjson.Job
	err := l.ask(r.Context(), http.MethodGet, "jobs/"+url.PathEscape(r.URL.Query().Get("step")), nil, nil, &step)
	if err != nil || errors.Is(readErr, errTryAgain) {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if step.State != queue.StatusStored { // another run has ended the step, and with it the claim on the results
		return
	}
	if readErr != nil {
		results = map[string]string{"error": readErr.Error()}
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.seen = append(b.seen, results)
}

// submitFinalStep closes a batch. Each repeat must find the job that the first request has stored.
func (l *batchLedger) submitFinalStep(ctx context.Context, b *batchRecord) error {
	var step storedJob
	header := http.Header{"Idempotency-Key": {"then"}, "Workpulling-After": {b.name}}
	if err := l.ask(ctx, http.MethodPost, "jobs", header, []byte(l.stepURL+b.name), &step); err != nil {
		return err
	}
	if b.step != (storedJob{}) && step != b.step {
		return fmt.Errorf("its final step was stored as %+v, and again as %+v", b.step, step)
	}
	b.step = step
	b.closedWith = batchRows
	return nil
}

// awaitFinalStep waits for the step's success.
func (l *batchLedger) awaitFinalStep(ctx context.Context, b *batchRecord) error {
	return repeat(ctx, func() error {
		var step jobjson.Job
		if err := l.ask(ctx, http.MethodGet, "jobs/"+url.PathEscape(b.step.ID), nil, nil, &step); err != nil {
			return err
		}
		if step.State != prober.StateConfirmed {
			return fmt.Errorf("%w: its final step is %s, and waits for %q", errTryAgain, step.State, step.BlockedBy)
		}
		return nil
	})
}

// checkFinalStep checks that the step has run, only after every member had succeeded, and with their results.
func (b *batchRecord) checkFinalStep(runs map[string][]prober.Run) error {
	if b.step.ID == "" {
		return nil
	}
	step := runs[b.step.ID]
	for i, row := range &b.rows {
		member := runs[row.MessageID()]
		if len(step) == 0 || !slices.ContainsFunc(member, func(r prober.Run) bool { return r.Good() && r.Ended <= step[0].Began }) {
			return fmt.Errorf("its final step ran as %+v, and row %d as %+v", step, i, member)
		}
	}
	return b.checkSeen()
}

// checkSeen checks that each run of the step has read the result of every member.
func (b *batchRecord) checkSeen() error {
	want := map[string]string{}
	for _, row := range &b.rows {
		want[row.MessageID()] = successOf(row)
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if len(b.seen) == 0 {
		return errors.New("its final step has read no results")
	}
	for _, got := range b.seen {
		if diff := cmp.Diff(want, got); diff != "" {
			return fmt.Errorf("the results that its final step read (-want +got)\n%s", diff)
		}
	}
	return nil
}
