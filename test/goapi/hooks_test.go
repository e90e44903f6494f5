package goapi_test

import (
	"context"
	"math"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit"
)

func TestObserveAndTheHistoryAgreeOnAFailure(t *testing.T) {
	for name, c := range map[string]struct {
		handler         workpulling.Handler
		outcome, reason string
	}{
		"panic":   {func(context.Context, workpulling.Delivery) error { panic("no customer \xff") }, "nacked", "handler panicked: no customer ?"},
		"Goexit":  {func(context.Context, workpulling.Delivery) error { runtime.Goexit(); return nil }, "nacked", "the handler ended its goroutine"},
		"timeout": {workFor(time.Hour), "abandoned", "the handler ran past its timeout of 5m0s"},
	} {
		inBubble(t, name, func(t *testing.T) {
			p, _ := runProducer(t, workpulling.ProducerOptions{MaxAttempts: 1})
			observed := make(chan string, 1)
			newWorker(t, c.handler, workpulling.WorkerOptions{Flows: flowsOf(p), Observe: func(a workpulling.Attempt) { observed <- a.Outcome }})
			equal[error](t, "end", p.WaitConfirmed(t.Context(), submitOne(t, p, job("a"))), &workpulling.DeadLetterError{Reason: c.reason})
			equal(t, "observed", <-observed, c.outcome)
			status, err := p.Lookup(t.Context(), "a")
			wantError(t, err, nil)
			equal(t, "history", []string{status.History[0].Outcome, status.History[0].Reason}, []string{c.outcome, c.reason})
		})
	}
}

func TestASuccessOutlastsACancelAndAPanicInObserve(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := runProducer(t, workpulling.ProducerOptions{})
		log, logged := watchLog("Observe panicked: confirmed")
		w, _ := newWorker(t, workFor(time.Hour), workpulling.WorkerOptions{
			Flows: flowsOf(p), Logger: log, Observe: func(a workpulling.Attempt) { panic(a.Outcome) },
		})
		receipt := startJob(t, p, w)
		_, _ = p.Cancel(t.Context(), "a", "") // the success may overtake its answer
		awaitConfirmed(t, p, receipt)
		synctest.Wait()
		equal(t, "logged", logged(), true)
	})
}

func TestAHandlersContextCanBeUsedAfterItsAttempt(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := runProducer(t, workpulling.ProducerOptions{})
		kept := make(chan context.Context, 1)
		_, stop := newWorker(t, func(ctx context.Context, _ workpulling.Delivery) error {
			kept <- context.WithoutCancel(ctx)
			return nil
		}, workpulling.WorkerOptions{Flows: flowsOf(p)})
		awaitConfirmed(t, p, submitOne(t, p, job("a")))
		use := func(ctx context.Context) error {
			workpulling.SetResult(ctx, "", nil)
			workpulling.ReportProgress(ctx, math.NaN(), "")
			workpulling.ExtendTimeout(ctx, longest)
			return workpulling.SaveCheckpoint(ctx, nil)
		}
		ctx := <-kept
		wantError(t, use(t.Context()), workpulling.ErrFenced)
		wantError(t, use(ctx), workpulling.ErrFenced)
		wantError(t, stop(), nil)
		wantError(t, use(ctx), workpulling.ErrUnavailable)
	})
}

func TestOnConfirmedCanSubmitAndPanic(t *testing.T) {
	l := listen(t, workpulling.ProducerOptions{})
	newWorker(t, succeed, workpulling.WorkerOptions{Flows: flowsOf(l.Producer)})
	var client *workpulling.Client
	client = l.dial(t, workpulling.ClientOptions{OnConfirmed: func(id string, sequence int64) {
		if sequence < 3 {
			_, _ = client.Submit(t.Context(), job(id+"+"))
		}
		panic("on purpose")
	}})
	start(t, client)
	store(t, client, "a")
	waitFor(t, "the chain has run", func() bool { return stats(t, l.Producer).Confirmed == 3 })
}

func TestAStuckOnConfirmedDoesNotStopSubmissions(t *testing.T) {
	l := listen(t, workpulling.ProducerOptions{})
	newWorker(t, succeed, workpulling.WorkerOptions{Flows: flowsOf(l.Producer)})
	log, logged := watchLog("misses confirmations")
	client := l.dial(t, workpulling.ClientOptions{Logger: log, OnConfirmed: func(string, int64) { <-t.Context().Done() }})
	start(t, client)
	client.SubmitBatch(t.Context(), numberedJobs("", 4200)...)
	waitFor(t, "the loss is logged", logged)
	submitOne(t, client, job("a"))
}

func TestASlowObserveDoesNotChangeTheOutcome(t *testing.T) {
	for name, c := range map[string]struct{ cancel, drain bool }{
		"past HandlerTimeout": {},
		"past DrainTimeout":   {drain: true},
		"after a cancel":      {cancel: true},
	} {
		inBubble(t, name, func(t *testing.T) {
			p, _ := runProducer(t, workpulling.ProducerOptions{MaxAttempts: 1, Heartbeat: time.Minute, DeduplicationWindow: 24 * time.Hour})
			var calls atomic.Int64
			w, stop := newWorker(t, workFor(time.Second), workpulling.WorkerOptions{Flows: flowsOf(p), Observe: func(workpulling.Attempt) {
				equal(t, "calls at a time", calls.Add(1), 1)
				<-time.After(3 * time.Hour)
				calls.Add(-1)
			}})
			receipt := startJob(t, p, w)
			store(t, p, "b")
			if c.cancel {
				_, _ = p.Cancel(t.Context(), "a", "") // the success may overtake its answer
			}
			if !c.drain {
				<-time.After(4 * time.Hour)
			}
			wantError(t, stop(), nil)
			equal(t, "calls after Run", calls.Load(), 0)
			awaitConfirmed(t, p, receipt)
		})
	}
}
