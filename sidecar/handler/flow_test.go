package handler_test

import (
	"context"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/testkit"
	machine "github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
)

// resultLimit is the largest result that a flow keeps.
const resultLimit = 10_000

// flow is a producer and a worker with one slot in this process.
type flow struct {
	t        *testing.T
	producer *endpoint.Producer
	worker   *endpoint.Worker
}

func newFlow(t *testing.T, h endpoint.Handler, timeout time.Duration, edits ...func(*machine.ControllerConfig)) *flow {
	t.Helper()
	store, err := memory.New(memory.Options{})
	if err != nil {
		t.Fatal(err)
	}
	config := machine.DefaultControllerConfig()
	config.BackoffInitial, config.MaxResultBytes = time.Millisecond, resultLimit
	for _, edit := range edits {
		edit(&config)
	}
	f := &flow{t: t, producer: endpoint.NewProducer(endpoint.ProducerOptions{
		Config: config, Queue: store, Intake: machine.SetIntake{Open: true, Dispatch: true}, HandOver: true,
		Results: queue.ResultBounds{MaxAge: time.Hour, MaxBytes: 1 << 20}, CreditWait: testkit.Timeout,
	})}
	f.worker = endpoint.NewWorker(endpoint.WorkerOptions{
		Config: machine.ConsumerConfig{HandlerTimeout: timeout}, Incarnation: protocol.Incarnation{PodUID: "w", BootNonce: "b"},
		Flows: []endpoint.Source{{Dial: f.producer.Direct(machine.Worker{PodUID: "w", PodName: "w"}), Handler: h}},
	})
	f.worker.SetAppReady(true)
	var running sync.WaitGroup
	for _, run := range []func(context.Context) error{f.producer.Run, f.worker.Run} {
		running.Go(func() { _ = run(t.Context()) })
	}
	t.Cleanup(running.Wait)
	testkit.Eventually(t, "the worker registers", func() bool { return f.worker.Status().Registered })
	return f
}

func (f *flow) submit(id string, headers map[string]string) queue.JobRef {
	f.t.Helper()
	job := protocol.Job{MessageID: id, Headers: headers, Payload: []byte(id)}
	receipt, err := f.producer.Submit(f.t.Context(), job, endpoint.Digest(job))
	if err != nil {
		f.t.Fatal(err)
	}
	receipt.Acknowledge()
	return queue.JobRef{MessageID: id, StoreSeq: receipt.StoreSeq}
}

func (f *flow) cancel(ref queue.JobRef) {
	f.t.Helper()
	if _, err := f.producer.Cancel(f.t.Context(), ref, "test"); err != nil {
		f.t.Fatal(err)
	}
}

func (f *flow) wait(ref queue.JobRef) endpoint.Settled {
	f.t.Helper()
	ctx, stop := context.WithTimeout(f.t.Context(), testkit.Timeout)
	defer stop()
	settled, err := f.producer.Wait(ctx, ref)
	if err != nil {
		f.t.Fatalf("waiting for %s: %v", ref.MessageID, err)
	}
	return settled
}

func (f *flow) wantResult(ref queue.JobRef, want protocol.Output) {
	f.t.Helper()
	f.wait(ref)
	result, err := f.producer.Result(f.t.Context(), ref.MessageID)
	if diff := cmp.Diff(want, result.Output); err != nil || diff != "" {
		f.t.Errorf("result of %s, error %v (-want +got):\n%s", ref.MessageID, err, diff)
	}
}

func (f *flow) inspect(ref queue.JobRef) endpoint.JobDetails {
	f.t.Helper()
	details, err := f.producer.Inspect(f.t.Context(), ref.MessageID)
	if err != nil {
		f.t.Fatal(err)
	}
	return details
}

func (f *flow) awaitProgress(ref queue.JobRef, want protocol.Progress) {
	f.t.Helper()
	testkit.Eventually(f.t, "the look-up shows the progress", func() bool { return f.inspect(ref).Reported.Progress == want })
}
