package goapi_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/go-logr/logr/funcr"
	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue"
)

// inBubble runs a subtest in virtual time, which rules out sockets.
func inBubble(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { testkit.Synctest(t, test) })
}

func equal[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

// wantError ends the test unless err matches want, which may be nil.
func wantError(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

// wantErrorText is wantError for an error that must also contain text.
func wantErrorText(t *testing.T, err, want error, text string) {
	t.Helper()
	if !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want %v with %q", err, want, text)
	}
}

// runProducer runs a producer whose queue is in memory by default.
func runProducer(t *testing.T, options workpulling.ProducerOptions) (*workpulling.Producer, func() error) {
	if options.Queue == nil {
		options.Queue = workpulling.Memory()
	}
	return newProducer(t, options)
}

func flowsOf(p *workpulling.Producer) []workpulling.Flow { return []workpulling.Flow{{Producer: p}} }

// listener is a producer that serves other processes.
type listener struct {
	*workpulling.Producer
	flow     workpulling.Flow
	identity workpulling.Identity
}

func listen(t *testing.T, options workpulling.ProducerOptions) listener {
	options.Listen, options.SharedSecret = "127.0.0.1:0", filepath.Join(t.TempDir(), "run")
	p, _ := runProducer(t, options)
	return listener{p, workpulling.Flow{Address: p.Address()}, workpulling.SharedSecret(options.SharedSecret, "")}
}

func (l listener) dial(t *testing.T, options workpulling.ClientOptions) *workpulling.Client {
	options.Identity = l.identity
	client, err := workpulling.Dial(l.flow, options)
	wantError(t, err, nil)
	return client
}

// submitter is a Producer or Client.
type submitter interface {
	runner
	Submit(context.Context, workpulling.Job) (workpulling.Receipt, error)
	SubmitAsync(context.Context, workpulling.Job) (*workpulling.Pending, error)
	SubmitBatch(context.Context, ...workpulling.Job) []workpulling.Result
}

func submitOne(t *testing.T, to submitter, j workpulling.Job) workpulling.Receipt {
	t.Helper()
	receipt, err := to.Submit(t.Context(), j)
	wantError(t, err, nil)
	return receipt
}

func numberedJobs(prefix string, n int) []workpulling.Job {
	jobs := make([]workpulling.Job, n)
	for i := range jobs {
		jobs[i] = job(fmt.Sprint(prefix, i))
	}
	return jobs
}

func awaitConfirmed(t *testing.T, p *workpulling.Producer, receipt workpulling.Receipt) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Timeout)
	defer cancel()
	wantError(t, p.WaitConfirmed(ctx, receipt), nil)
}

// watchLog returns a logger, and a function that reports whether it has logged text.
func watchLog(text string) (logr.Logger, func() bool) {
	var seen atomic.Bool
	return funcr.New(func(_, line string) {
		if strings.Contains(line, text) {
			seen.Store(true)
		}
	}, funcr.Options{}), seen.Load
}

// slowQueue answers no store until released is closed.
type slowQueue struct {
	queue.FeatureQueue
	released <-chan struct{}
	storing  chan struct{}
}

func newSlowQueue(t *testing.T, released <-chan struct{}) slowQueue {
	q, err := workpulling.Memory()(t.Context(), "jobs", time.Hour)
	wantError(t, err, nil)
	t.Cleanup(func() { _ = q.Close() })
	return slowQueue{q.(queue.FeatureQueue), released, make(chan struct{}, 100)}
}

func (q slowQueue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	if len(batch.Stores) > 0 {
		q.storing <- struct{}{}
		select {
		case <-q.released:
		case <-ctx.Done():
			return queue.Result{}, ctx.Err()
		}
	}
	return q.FeatureQueue.Apply(ctx, epoch, batch)
}
