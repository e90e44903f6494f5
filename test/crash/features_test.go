//go:build crash

package crash

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/test/prober"
)

const (
	featureKills = 3
	featureRate  = 40
	// betweenKills lets jobs of each feature be stored, run and wait when the next kill comes.
	betweenKills = 3 * time.Second
)

// TestJobFeaturesSurviveKills kills the active producer while jobs wait for their time, their key, a
// retry from a checkpoint or the end of a cancellation. The callback is refused until after the last
// kill, so every outcome and its job's type have to survive in the queue.
func TestJobFeaturesSurviveKills(t *testing.T) {
	for _, queue := range []string{"Local", "PostgreSQL"} {
		t.Run(queue, func(t *testing.T) {
			var receiver atomic.Pointer[prober.Load]
			callbacks := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if load := receiver.Load(); load != nil {
					checkCallbackType(t, r)
					load.ReceiveCallback(w, r)
				} else {
					w.WriteHeader(http.StatusServiceUnavailable)
				}
			}))
			t.Cleanup(callbacks.Close)
			edit := func(flow *v1alpha1.WorkPullingFlow) { prober.UseFeatures(flow, callbacks.URL) }
			var ctx context.Context
			var bed *Bed
			if queue == "Local" {
				ctx, bed = newBed(t, Options{Flow: edit})
			} else {
				ctx, bed, _, _ = newSharedBed(t, edit)
			}
			load := bed.Load(featureRate)
			load.Features = true
			if err := bed.killUnderLoad(ctx, load); err != nil {
				t.Fatal(err)
			}
			if err := bed.replaceActive(ctx); err != nil {
				t.Fatal(err)
			}
			receiver.Store(load)
			load.AwaitCallbacks(ctx)
			judgeFeatures(ctx, t, bed, load)
		})
	}
}

// checkCallbackType leaves the request's body for the next reader, which refuses an incomplete one.
func checkCallbackType(t *testing.T, r *http.Request) {
	t.Helper()
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	var job struct{ ID, State, Type string }
	if json.Unmarshal(body, &job) == nil && job.Type != "dev.workpulling.prober" {
		t.Errorf("the callback of the %s job %s has the type %q", job.State, job.ID, job.Type)
	}
}

// killUnderLoad returns when every job has ended.
func (b *Bed) killUnderLoad(ctx context.Context, load *prober.Load) error {
	settling, cancel := context.WithTimeout(ctx, featureKills*fencedLimit+settleLimit)
	defer cancel()
	submitting, enough := context.WithCancel(settling)
	defer enough()
	loaded := make(chan error, 1)
	go func() { loaded <- load.Run(settling, submitting) }()
	for range featureKills {
		prober.Pause(ctx, betweenKills)
		if err := b.replaceActive(ctx); err != nil {
			return err
		}
	}
	enough()
	return <-loaded
}

// replaceActive kills the active producer and waits for the next one, which is a standby if there is one.
func (b *Bed) replaceActive(ctx context.Context) error {
	var p *pod
	serves := func(context.Context) bool {
		p = b.active()
		return p != nil
	}
	if !prober.Await(ctx, fencedLimit, pollEvery, serves) {
		return fmt.Errorf("no producer is active within %s", fencedLimit)
	}
	var back chan struct{}
	if b.producers > 1 {
		back = make(chan struct{})
		defer close(back)
	}
	if hit, err := p.sidecar.killUntil(back); err != nil || !hit {
		return fmt.Errorf("killing %s, which was up: %t: %w", p.name(), hit, err)
	}
	if !prober.Await(ctx, fencedLimit, pollEvery, serves) {
		return fmt.Errorf("no producer took over within %s", fencedLimit)
	}
	return nil
}

func judgeFeatures(ctx context.Context, t *testing.T, bed *Bed, load *prober.Load) {
	t.Helper()
	records, _, err := load.Books()
	if err != nil {
		t.Error(err)
	}
	for id, r := range records { // read again, now that each result has seen a kill
		if r.Result != "" && !prober.Await(ctx, takeoverLimit, pollEvery, func(ctx context.Context) (ok bool) {
			r.Result, ok = load.Result(ctx, id)
			return ok
		}) {
			t.Fatalf("the result of %s cannot be read: %s", id, r.Result)
		}
		records[id] = r
	}
	ledgers, err := prober.ReadLedgers(bed.Ledgers())
	if err != nil {
		t.Fatal(err)
	}
	v := prober.Judge(records, ledgers, bed.Node.Pasts())
	t.Logf("%d jobs: %d confirmed, %d cancelled, %d dead letters, %d runs", v.Accepted, v.Confirmed, v.Cancelled, v.DeadLetters, v.Runs)
	for _, line := range slices.Concat(v.Faults, prober.JudgeFeatures(records, prober.Runs(ledgers)), bed.Node.Deaths()) {
		t.Error(line)
	}
}
