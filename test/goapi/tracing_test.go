package goapi_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.opentelemetry.io/otel/trace"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/runtime/tracing"
	"github.com/workpulling/workpulling/runtime/tracing/tracingtest"
)

func caller(t *testing.T, n byte) context.Context {
	t.Helper()
	return tracing.WithRemote(t.Context(), tracingtest.Traceparent(n), "")
}

// tracedFlow starts a producer, and returns the options of a worker for it.
func tracedFlow(t *testing.T, traces trace.TracerProvider, options workpulling.ProducerOptions) (*workpulling.Producer, workpulling.WorkerOptions, func() error) {
	t.Helper()
	options.TracerProvider, options.Deadline, options.CreditWait = traces, time.Minute, time.Minute
	p, stop := newProducer(t, options)
	return p, workpulling.WorkerOptions{Flows: []workpulling.Flow{{Producer: p}}, TracerProvider: traces}, stop
}

func TestTraceOfAJobSurvivesARestartOfItsProducer(t *testing.T) {
	collector := tracingtest.NewCollector(t)
	traces, options := collector.Provider(t), quick(workpulling.Local(t.TempDir()))
	options.MaxAttempts = 2
	first, _, stop := tracedFlow(t, traces, options)
	if _, err := first.Submit(caller(t, 1), job("a")); err != nil {
		t.Fatal(err)
	}
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	restarted := time.Now()
	second, workerOptions, _ := tracedFlow(t, traces, options)
	if receipt, err := second.Submit(caller(t, 2), job("a")); err != nil || receipt.Verdict != workpulling.AlreadyStored {
		t.Fatalf("a repeat in another trace: %+v, %v", receipt, err)
	}
	newWorker(t, func(ctx context.Context, d workpulling.Delivery) error {
		_, span := traces.Tracer("app").Start(ctx, "query")
		span.End()
		if d.Attempt == 2 {
			panic("cannot read " + string(d.Payload))
		}
		return errors.New("cannot read " + string(d.Payload))
	}, workerOptions)

	collector.Expect(t,
		"caller 1 > submit test",
		"caller 1 > submit test > wait test #1",
		"caller 1 > submit test > process test #1 !nacked",
		"caller 1 > submit test > process test #1 !nacked > query",
		"caller 1 > submit test > process test #2 !nacked",
		"caller 1 > submit test > process test #2 !nacked > query",
		"caller 1 > submit test > dead-letter test !dead-lettered",
		"caller 2 > submit test",
	)
	if wait := collector.Named("wait test"); !wait.Start.Before(restarted) || !wait.End.After(restarted) {
		t.Errorf("the wait from %v to %v does not cover the restart at %v", wait.Start, wait.End, restarted)
	}
	for _, span := range collector.Spans() {
		if strings.Contains(span.Text, "payload") || strings.Contains(span.Text, "cannot read") {
			t.Errorf("a span quotes the payload or the handler: %s", span.Text)
		}
	}
}

func TestClientAndProducerBothRecordASubmission(t *testing.T) {
	collector := tracingtest.NewCollector(t)
	traces, options := collector.Provider(t), quick(workpulling.Memory())
	options.Listen, options.SharedSecret, options.MaxPayloadBytes = "127.0.0.1:0", t.TempDir()+"/secret", 20
	p, _, _ := tracedFlow(t, traces, options)
	client, err := workpulling.Dial(workpulling.Flow{Name: "test", Address: p.Address()}, workpulling.ClientOptions{
		Identity: workpulling.SharedSecret(options.SharedSecret, "shop"), TracerProvider: traces,
	})
	if err != nil {
		t.Fatal(err)
	}
	start(t, client)
	client.SubmitBatch(caller(t, 1), job("a"))
	client.SubmitBatch(caller(t, 2), workpulling.Job{ID: "a", Payload: []byte("other")})
	client.SubmitBatch(caller(t, 3), job("above the limit of the flow"))
	client.SubmitBatch(caller(t, 4), workpulling.Job{ID: "empty"})
	collector.Expect(t,
		"caller 1 > submit test", "caller 1 > submit test > submit test",
		"caller 2 > submit test !id-reused", "caller 2 > submit test !id-reused > submit test !id-reused",
		"caller 3 > submit test !invalid", "caller 3 > submit test !invalid > submit test !invalid",
		"caller 4 > submit test !invalid",
	)
}

func TestSpanOfAHungHandlerEndsAtItsTimeout(t *testing.T) {
	collector := tracingtest.NewCollector(t)
	options := quick(workpulling.Memory())
	options.MaxAttempts = 1
	p, workerOptions, _ := tracedFlow(t, collector.Provider(t), options)
	workerOptions.HandlerTimeout = 20 * time.Millisecond
	newWorker(t, func(context.Context, workpulling.Delivery) error {
		<-t.Context().Done()
		return nil
	}, workerOptions)
	store(t, p, "a")
	collector.Expect(t,
		"submit test", "submit test > wait test #1", "submit test > process test #1 !abandoned", "submit test > dead-letter test !dead-lettered")
}

func TestHeadersAreUnchangedWithoutATracerProvider(t *testing.T) {
	p, workerOptions, _ := tracedFlow(t, nil, quick(workpulling.Memory()))
	received := make(chan map[string]string, 1)
	newWorker(t, func(_ context.Context, d workpulling.Delivery) error {
		received <- d.Headers
		return nil
	}, workerOptions)
	submitted := job("a")
	submitted.Headers = map[string]string{"tracestate": "not parsed"}
	if _, err := p.Submit(caller(t, 1), submitted); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(map[string]string{"tracestate": "not parsed"}, <-received); diff != "" {
		t.Error(diff)
	}
}
