package endpoint_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-logr/logr/funcr"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
)

// heldQueue is a Memory queue, with its capabilities, whose writes can fail.
type heldQueue struct {
	*memory.Queue
	broken atomic.Bool
}

func (q *heldQueue) Apply(ctx context.Context, epoch queue.Epoch, batch queue.Batch) (queue.Result, error) {
	if q.broken.Load() {
		return queue.Result{}, errLostAnswer
	}
	return q.Queue.Apply(ctx, epoch, batch)
}

// controlledFlow starts a flow for a test under synctest, and stores the jobs job-00000 and so on.
func controlledFlow(t *testing.T, jobs int, edit func(*endpoint.ProducerOptions)) (*flow, *heldQueue) {
	t.Helper()
	q := &heldQueue{Queue: memoryQueue(t).(*memory.Queue)}
	f := newPipedFlow(t, q)
	if edit != nil {
		edit(&f.options)
	}
	f.start(t)
	synctest.Wait()
	submit(t, f, 0, jobs)
	return f, q
}

func refOf(n int) queue.JobRef {
	return queue.JobRef{MessageID: fmt.Sprintf("job-%05d", n), StoreSeq: int64(n + 1)}
}

func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// gives returns a function that compares a call's value with want, and fails on its error.
func gives[T any](t *testing.T, what string, want T) func(T, error) {
	return func(got T, err error) {
		t.Helper()
		if diff := cmp.Diff(want, got, cmpopts.EquateEmpty()); err != nil || diff != "" {
			t.Fatalf("%s: error %v (-want +got):\n%s", what, err, diff)
		}
	}
}

func failsWith(t *testing.T, what string, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("%s: got %v, want %v", what, err, want)
	}
}

func (f *flow) inspect(t *testing.T, n int) endpoint.JobDetails {
	t.Helper()
	details, err := f.producer.Inspect(t.Context(), refOf(n).MessageID)
	if err != nil {
		t.Fatal(err)
	}
	return details
}

func (f *flow) auditTrail(t *testing.T) (trail []string, err error) {
	lines, err := f.producer.ListAudit(t.Context(), 0, 100)
	for _, line := range lines {
		trail = append(trail, line.Action+": "+line.Text)
	}
	return trail, err
}

func TestCancelTellsTheHandlerAndASuccessStands(t *testing.T) {
	for outcome, want := range map[protocol.Outcome]string{protocol.Confirmed: queue.StatusConfirmed, protocol.Nacked: queue.StatusCancelled} {
		testkit.Synctest(t, func(t *testing.T) {
			f, _ := controlledFlow(t, 1, nil)
			joinDirectly(t, f, "a", func(ctx context.Context, _ protocol.Delivery) endpoint.Result {
				<-ctx.Done()
				<-time.After(time.Second)
				return endpoint.Result{Outcome: outcome}
			})
			pass(time.Second)
			for range 2 {
				gives(t, "request", endpoint.Cancellation{Status: queue.StatusStored})(f.producer.Cancel(t.Context(), refOf(0), "alice"))
			}
			gives(t, "stored request", true)(f.inspect(t, 0).CancelRequested, nil)
			for range 2 { // before the end, and after it
				gives(t, "wait", endpoint.Settled{Cancelled: outcome != protocol.Confirmed})(f.producer.Wait(t.Context(), refOf(0)))
			}
			gives(t, "late request", endpoint.Cancellation{Status: want})(f.producer.Cancel(t.Context(), refOf(0), "bob"))
			gives(t, "audit", []string{"cancel: alice"})(f.auditTrail(t))
		})
	}
}

func TestCancelReturnsOnlyWhenItIsDurable(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f, q := controlledFlow(t, 2, nil)
		pass(time.Second)
		_, err := f.producer.Cancel(t.Context(), queue.JobRef{MessageID: refOf(0).MessageID, StoreSeq: 2}, "alice")
		failsWith(t, "a ref of two jobs", err, endpoint.ErrNotFound)

		q.broken.Store(true)
		_, err = f.producer.Cancel(t.Context(), refOf(0), "alice")
		failsWith(t, "during an outage", err, endpoint.ErrUnavailable)

		var request sync.WaitGroup
		var got endpoint.Cancellation
		request.Go(func() { got, err = f.producer.Cancel(t.Context(), refOf(1), "bob") })
		pass(time.Second)
		q.broken.Store(false)
		failsWith(t, "replacing the Controller", f.producer.Reload(t.Context()), nil)
		request.Wait()
		gives(t, "across a new Controller", endpoint.Cancellation{Status: queue.StatusCancelled})(got, err)
	})
}

func TestJobsAreListedAndCancelledInPages(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f, _ := controlledFlow(t, 120, nil)
		release := make(chan struct{})
		defer close(release)
		joinDirectly(t, f, "a", func(ctx context.Context, d protocol.Delivery) endpoint.Result {
			switch d.StoreSeq {
			case 2:
				return endpoint.Result{Outcome: protocol.Delayed, RetryAfter: time.Hour}
			case 3:
				<-release
			}
			return succeed(ctx, d)
		})
		pass(time.Second)
		count := func(state string) (n int, err error) {
			for q := (endpoint.JobQuery{State: state, Limit: 50}); ; {
				page, err := f.producer.ListJobs(t.Context(), q)
				if n, q.After = n+len(page.Jobs), page.Next; err != nil || page.Next == 0 {
					return n, err
				}
			}
		}
		for state, want := range map[string]int{"": 120, "stored": 119, "confirmed": 1, "scheduled": 1, "running": 1, "runnable": 117} {
			gives(t, "jobs in state "+state, want)(count(state))
		}
		page, err := f.producer.ListJobs(t.Context(), endpoint.JobQuery{After: 2, Limit: 1})
		gives(t, "a listed job", "job-00002 running a")(fmt.Sprint(page.Jobs[0].MessageID, " ", page.Jobs[0].Phase, " ", page.Jobs[0].Worker), err)
		_, err = count("sleeping")
		failsWith(t, "an unknown state", err, protocol.ErrInvalid)
		_, err = cancelPage(t, f.producer, endpoint.JobQuery{State: queue.StatusConfirmed}, "alice")
		failsWith(t, "cancelling finished jobs", err, protocol.ErrInvalid)

		total := 0
		for q := (endpoint.JobQuery{State: "runnable", Limit: 100}); ; {
			done, err := cancelPage(t, f.producer, q, "alice")
			failsWith(t, "cancelling a page", err, nil)
			if total, q.After = total+done.Cancelled+done.Requested, done.Next; done.Next == 0 {
				break
			}
		}
		pass(time.Second)
		gives(t, "reported", 117)(total, nil)
		gives(t, "cancelled", 117)(count(queue.StatusCancelled))
		gives(t, "the rest", endpoint.BulkCancellation{Cancelled: 1, Requested: 1})(cancelPage(t, f.producer, endpoint.JobQuery{}, "bob"))
		gives(t, "audit", []string{
			"cancel: 100 jobs in bulk: alice", "cancel: 17 jobs in bulk: alice", "cancel: 2 jobs in bulk: bob",
		})(f.auditTrail(t))
	})
}

func TestJobResumesFromItsCheckpointAndNoAnswerIsLogged(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		var logged atomic.Int64
		f, _ := controlledFlow(t, 1, func(o *endpoint.ProducerOptions) {
			o.Config.BackoffInitial = time.Hour
			o.Log = funcr.New(func(_, line string) {
				if logged.Add(1); strings.Contains(line, "secret") {
					t.Errorf("the log has an answer: %s", line)
				}
			}, funcr.Options{Verbosity: 9})
		})
		resumed := make(chan string, 1)
		joinDirectly(t, f, "a", func(ctx context.Context, d protocol.Delivery) endpoint.Result {
			if d.Attempt > 1 {
				resumed <- string(d.Job.Checkpoint)
				return succeed(ctx, d)
			}
			endpoint.AttemptOf(ctx).ReportProgress(protocol.Progress{Percent: 40, Message: "encoding"})
			if err := endpoint.AttemptOf(ctx).SaveCheckpoint(ctx, []byte("frame 400")); err != nil {
				t.Error(err)
			}
			<-time.After(5 * time.Second)
			return endpoint.Result{Outcome: protocol.Nacked, Reason: "500", Output: &protocol.Output{Body: []byte("secret")}}
		})
		pass(3 * time.Second)
		job := f.inspect(t, 0)
		gives(t, "running", []any{delivery.JobRunning, protocol.Progress{Percent: 40, Message: "encoding"}, 9})(
			[]any{job.Phase, job.Reported.Progress, job.CheckpointBytes}, nil)

		pass(3 * time.Second)
		job = f.inspect(t, 0)
		gives(t, "failed", []any{delivery.JobScheduled, "secret", 5 * time.Second, true})(
			[]any{job.Phase, string(job.History[0].Output.Body), job.History[0].Duration, logged.Load() > 0}, nil)
		gives(t, "the stored end of the back-off", job.NextTry)(job.Schedule.NotBefore, nil)

		asked := time.Now()
		failsWith(t, "run now", f.producer.RunNow(t.Context(), refOf(0), "alice"), nil)
		gives(t, "checkpoint", "frame 400")(<-resumed, nil)
		gives(t, "at once", true)(time.Since(asked) < time.Second, nil)
		pass(time.Second)
		failsWith(t, "run a finished job", f.producer.RunNow(t.Context(), refOf(0), "alice"), endpoint.ErrNotFound)
		gives(t, "audit", []string{"run-now: alice"})(f.auditTrail(t))
	})
}

func TestResultsAreBoundedByBytesAndAge(t *testing.T) {
	const each = 100 + queue.ResultOverhead
	testkit.Synctest(t, func(t *testing.T) {
		var woken atomic.Int64
		f, _ := controlledFlow(t, 5, func(o *endpoint.ProducerOptions) {
			o.Config.MaxResultBytes, o.Config.Callbacks, o.CompactEvery = 100, true, 45*time.Second
			o.Results = queue.ResultBounds{MaxAge: time.Minute, MaxBytes: 3 * each}
			o.OnCallbacks = func() { woken.Add(1) }
		})
		gives(t, "woken by the load", int64(1))(woken.Load(), nil)
		body := []byte(strings.Repeat("r", 100))
		joinDirectly(t, f, "a", func(context.Context, protocol.Delivery) endpoint.Result {
			return endpoint.Result{Outcome: protocol.Confirmed, Output: &protocol.Output{Body: body}}
		})
		pass(time.Second)
		read := func(n int) ([]byte, error) {
			result, err := f.producer.Result(t.Context(), refOf(n).MessageID)
			return result.Body, err
		}
		gives(t, "totals", queue.ResultTotals{Results: 3, Bytes: 3 * each})(f.stats(t).Results, nil)
		gives(t, "the newest", body)(read(4))
		_, err := read(1)
		failsWith(t, "an old one", err, endpoint.ErrNotFound)

		callbacks, pending, err := f.producer.ListCallbacks(t.Context(), 0, 1)
		gives(t, "callbacks", []any{refOf(0), int64(5), true})([]any{callbacks[0].JobRef, pending, woken.Load() > 1}, err)
		failsWith(t, "removing one", f.producer.RemoveCallbacks(t.Context(), []int64{callbacks[0].Number}), nil)
		_, pending, err = f.producer.ListCallbacks(t.Context(), 0, 1)
		gives(t, "callbacks left", int64(4))(pending, err)

		pass(time.Minute)
		_, err = read(4)
		failsWith(t, "past its retention, before the trim", err, endpoint.ErrNotFound)
		pass(time.Minute)
		gives(t, "totals after the retention", queue.ResultTotals{})(f.stats(t).Results, nil)

		f.producer.SetResultBounds(queue.ResultBounds{})
		_, err = read(4)
		failsWith(t, "switched off", err, endpoint.ErrResultsOff)
	})
}

// settableClock has a wall time that can be moved against its monotonic one.
type settableClock struct {
	clock.RealClock
	offset atomic.Int64
}

func (c *settableClock) Now() time.Time { return time.Now().Add(time.Duration(c.offset.Load())) }

func TestStoredTimesFollowTheWallClock(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		wall := &settableClock{}
		f, _ := controlledFlow(t, 1, func(o *endpoint.ProducerOptions) { o.Clock = wall })
		wall.offset.Store(int64(time.Hour))
		pass(time.Second)
		want := wall.Now().Add(time.Minute)
		joinDirectly(t, f, "a", func(context.Context, protocol.Delivery) endpoint.Result {
			return endpoint.Result{Outcome: protocol.Delayed, RetryAfter: time.Minute}
		})
		pass(time.Second)
		gives(t, "the stored time", want.Truncate(time.Second))(f.inspect(t, 0).Schedule.NotBefore.Truncate(time.Second), nil)
	})
}

func TestQueueWithoutCapabilitiesRefusesByName(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f, _ := controlledFlow(t, 1, func(o *endpoint.ProducerOptions) {
			o.Queue, o.Results = queuetest.WithoutCapabilities(o.Queue), queue.ResultBounds{MaxAge: time.Hour, MaxBytes: 1}
		})
		p, ctx := f.producer, t.Context()
		gives(t, "capabilities", protocol.Capabilities(0))(p.Capabilities(ctx))
		gives(t, "look-up", queue.StatusStored)(f.inspect(t, 0).Status, nil)
		errs := map[string]error{"scheduling": p.RunNow(ctx, refOf(0), ""), "callbacks": p.RemoveCallbacks(ctx, []int64{1})}
		_, errs["cancel"] = p.Cancel(ctx, refOf(0), "")
		_, errs["inspection"] = p.ListJobs(ctx, endpoint.JobQuery{State: "running"})
		_, errs["results"] = p.Result(ctx, refOf(0).MessageID)
		_, errs["orphans"] = p.ListOrphans(ctx, 0, 1)
		_, errs["audit"] = p.ListAudit(ctx, 0, 1)
		for name, err := range errs {
			failsWith(t, name, err, errors.ErrUnsupported)
			gives(t, "named in "+err.Error(), true)(strings.Contains(err.Error(), name), nil)
		}
	})
}

func TestJobsAreListedAndCancelledByKey(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f, _ := controlledFlow(t, 0, func(o *endpoint.ProducerOptions) { o.Config.StrictKeys = true })
		for i, key := range []string{"small", "big", "big", "big"} {
			job := jobNamed(refOf(i).MessageID)
			job.Headers[protocol.HeaderKey] = key
			answers := f.producer.SubmitBatch(t.Context(), []endpoint.Submission{{Job: job, Digest: endpoint.Digest(job)}})
			failsWith(t, "submitting", answers[0].Err, nil)
			answers[0].Receipt.Acknowledge()
		}
		gives(t, "keys", []endpoint.KeySummary{{Key: "big", Waiting: 3}, {Key: "small", Waiting: 1}})(f.producer.BusiestKeys(t.Context(), 0))
		gives(t, "phase", delivery.JobBlocked)(f.inspect(t, 2).Phase, nil)
		gives(t, "cancelled", endpoint.BulkCancellation{Cancelled: 2})(
			cancelPage(t, f.producer, endpoint.JobQuery{State: "blocked", Key: "big"}, "alice"))
		page, err := f.producer.ListJobs(t.Context(), endpoint.JobQuery{Key: "big"})
		var states []string
		for _, j := range page.Jobs {
			states = append(states, j.Status+" "+string(j.Phase))
		}
		gives(t, "the key's jobs", []string{"stored runnable", "cancelled ", "cancelled "})(states, err)
	})
}

// cancelPage cancels one page of jobs, as the job service does.
func cancelPage(t *testing.T, p *endpoint.Producer, q endpoint.JobQuery, audit string) (endpoint.BulkCancellation, error) {
	page, err := p.JobsToCancel(t.Context(), q)
	if err != nil {
		return endpoint.BulkCancellation{}, err
	}
	var refs []queue.JobRef
	for _, job := range page.Jobs {
		refs = append(refs, job.JobRef)
	}
	done, err := p.CancelEach(t.Context(), refs, audit)
	done.Next = page.Next
	return done, err
}
