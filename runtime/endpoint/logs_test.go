package endpoint_test

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr/funcr"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// An error that persists is not a log line each time: a queue that fails hundreds of times, a worker that is refused as often and a
// flood of callers that are turned away say a handful of things in all (B-284).
func TestB284_APersistentErrorSaysLittle(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		var lines, tries, refusals atomic.Int64
		q := &faultyQueue{FeatureQueue: memoryQueue(t)}
		f := newPipedFlow(t, q)
		f.options.Log = funcr.New(func(_, args string) {
			lines.Add(1)
			t.Log(args)
		}, funcr.Options{})
		f.options.Config.QueueAttempts, f.options.Config.QueueBackoff = 1, time.Millisecond
		f.options.CreditWait = time.Millisecond
		f.start(t)
		submit(t, f, 0, 1)
		q.set(errors.New("disk full"), errors.New("disk full"))
		f.tokens.Refuse(&transport.Refusal{Code: protocol.RefusedIdentity, Label: transport.LabelPodForeign, Reason: "of another flow", RetryAfter: time.Millisecond})
		c := newCrew()
		for _, uid := range []string{"a", "b", "c"} {
			c.join(t, f, uid, succeed)
		}
		eventually(t, "much has gone wrong", func() bool {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Millisecond)
			defer cancel()
			job := jobNamed("late")
			if _, err := f.producer.Submit(ctx, job, endpoint.Digest(job)); err != nil {
				tries.Add(1)
			}
			refusals.Store(int64(f.stats(t).Refused[transport.LabelPodForeign]))
			return tries.Load() > 100 && refusals.Load() > 10
		})
		if n := lines.Load(); n > 5 {
			t.Errorf("%d lines for %d failed submissions and %d refused workers", n, tries.Load(), refusals.Load())
		}
	})
}

func TestOnlyAFailureThatStopsTheFlowLogsTheRemedy(t *testing.T) {
	for name, tt := range map[string]struct {
		handOver bool
		cause    error
		want     bool
	}{
		"a takeover by another replica": {handOver: true, cause: queue.ErrFenced},
		"the only producer is fenced":   {cause: queue.ErrFenced, want: true},
		"a conflict in a shared queue":  {handOver: true, cause: queue.ErrConflict, want: true},
	} {
		t.Run(name, func(t *testing.T) {
			var logged atomic.Bool
			failed := make(chan struct{})
			q := &faultyQueue{FeatureQueue: memoryQueue(t)}
			f := newFlow(t, q)
			f.options.HandOver = tt.handOver
			f.options.OnFailed = func(delivery.Failed) { close(failed) }
			f.options.Log = funcr.New(func(_, args string) {
				if strings.Contains(args, "spec.recoverNonce") {
					logged.Store(true)
				}
			}, funcr.Options{})
			f.start(t)
			submit(t, f, 0, 1)
			q.set(tt.cause, nil)
			job := jobNamed("refused")
			if _, err := f.producer.Submit(t.Context(), job, endpoint.Digest(job)); !errors.Is(err, endpoint.ErrUnavailable) {
				t.Fatalf("submitting: %v", err)
			}
			<-failed
			if got := logged.Load(); got != tt.want {
				t.Errorf("the log names spec.recoverNonce: %t, want %t", got, tt.want)
			}
		})
	}
}
