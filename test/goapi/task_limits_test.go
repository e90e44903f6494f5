package goapi_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/queue"
)

type booking struct {
	Account string `json:"account"`
	Cents   int    `json:"cents"`
}

// bookings records the runs of a task that takes a second.
type bookings struct {
	mu      sync.Mutex
	running map[string]int // by account, and under "" in total
	peak    map[string]int
	starts  []time.Time
	done    []booking
}

func newBookings() *bookings { return &bookings{running: map[string]int{}, peak: map[string]int{}} }

func (b *bookings) book(_ context.Context, in booking) (struct{}, error) {
	b.mu.Lock()
	b.starts = append(b.starts, time.Now())
	for _, name := range []string{"", in.Account} {
		b.running[name]++
		b.peak[name] = max(b.peak[name], b.running[name])
	}
	b.mu.Unlock()
	<-time.After(time.Second) // in virtual time
	b.mu.Lock()
	defer b.mu.Unlock()
	b.running[""]--
	b.running[in.Account]--
	b.done = append(b.done, in)
	return struct{}{}, nil
}

// after lets virtual time pass, and returns what is recorded then.
func (b *bookings) after(d time.Duration) *bookings {
	synctest.Sleep(d)
	b.mu.Lock()
	defer b.mu.Unlock()
	return &bookings{peak: maps.Clone(b.peak), starts: slices.Clone(b.starts), done: slices.Clone(b.done)}
}

// twoWorkers have four slots each.
func twoWorkers(t *testing.T, p *workpulling.Producer, handler workpulling.Handler) (stop func()) {
	var stops []func() error
	for _, name := range []string{"w1", "w2"} {
		_, stop := newWorker(t, handler, workpulling.WorkerOptions{Flows: flowsOf(p), Concurrency: 4, Identity: workpulling.Identity{Name: name}})
		stops = append(stops, stop)
	}
	return func() {
		for _, stop := range stops {
			wantError(t, stop(), nil)
		}
	}
}

// submitBookings gives each job its own key, and the accounts a and b in turn.
func submitBookings(t *testing.T, p *workpulling.Producer, n int) {
	book := workpulling.NewTask[booking, struct{}]("book", nil)
	for i := range n {
		_, err := book.Submit(t.Context(), p, booking{Account: []string{"a", "b"}[i%2], Cents: i}, workpulling.JobOptions{Key: fmt.Sprint(i)})
		wantError(t, err, nil)
	}
}

func TestTaskConcurrency(t *testing.T) {
	plain := func(h workpulling.Handler) workpulling.Handler { return h }
	for name, c := range map[string]struct {
		options  workpulling.TaskOptions
		wrap     func(workpulling.Handler) workpulling.Handler
		wantPeak map[string]int
	}{
		"of the task":       {workpulling.TaskOptions{Concurrency: 3}, plain, map[string]int{"": 3}},
		"for each value":    {workpulling.TaskOptions{Concurrency: 1, Per: "account"}, plain, map[string]int{"": 2, "a": 1, "b": 1}},
		"behind middleware": {workpulling.TaskOptions{Concurrency: 3}, newTally().around, map[string]int{"": 3}},
	} {
		inBubble(t, name, func(t *testing.T) {
			p, _ := runProducer(t, workpulling.ProducerOptions{})
			b := newBookings()
			submitBookings(t, p, 12)
			twoWorkers(t, p, c.wrap(workpulling.Tasks(workpulling.NewTask("book", b.book, c.options))))
			got := b.after(time.Minute)
			equal(t, "finished jobs", len(got.done), 12)
			for account, want := range c.wantPeak {
				equal(t, "most jobs at once of the account "+account, got.peak[account], want)
			}
		})
	}
}

func TestTaskRateDelaysNoOtherTask(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := runProducer(t, workpulling.ProducerOptions{})
		limited, free := newBookings(), newBookings()
		other := workpulling.NewTask("other", free.book)
		twoWorkers(t, p, workpulling.Tasks(workpulling.NewTask("book", limited.book, workpulling.TaskOptions{Rate: "30/m"}), other))
		submitBookings(t, p, 6)
		_, err := other.Submit(t.Context(), p, booking{Account: "a"})
		wantError(t, err, nil)
		equal(t, "starts of the other task", len(free.after(500*time.Millisecond).starts), 1)

		starts := limited.after(time.Minute).starts
		equal(t, "starts", len(starts), 6)
		for i := 1; i < len(starts); i++ {
			equal(t, "the time between two starts", starts[i].Sub(starts[i-1]).Round(500*time.Millisecond), 2*time.Second)
		}
	})
}

func TestTaskLimitsHoldAfterARestartOfTheProducer(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		options := workpulling.ProducerOptions{Queue: workpulling.Local(t.TempDir())}
		b := newBookings()
		p, stopProducer := runProducer(t, options)
		stopWorkers := twoWorkers(t, p, workpulling.Tasks(workpulling.NewTask("book", b.book, workpulling.TaskOptions{Concurrency: 1, Per: "account"})))
		submitBookings(t, p, 12)
		synctest.Sleep(1500 * time.Millisecond)
		stopWorkers()
		wantError(t, stopProducer(), nil)
		if done := len(b.after(0).done); done == 0 || done == 12 {
			t.Fatalf("%d jobs are done before the restart", done)
		}

		// These workers announce nothing, so only the stored table can limit them.
		p, _ = runProducer(t, options)
		twoWorkers(t, p, func(ctx context.Context, d workpulling.Delivery) error {
			var in booking
			err := json.Unmarshal(d.Payload, &in)
			_, _ = b.book(ctx, in)
			return err
		})
		got := b.after(2 * time.Minute)
		equal(t, "finished jobs", len(got.done), 12)
		equal(t, "most jobs at once", got.peak, map[string]int{"": 2, "a": 1, "b": 1})
	})
}

func TestJobsOfAUniqueNameNeverOverlap(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := runProducer(t, workpulling.ProducerOptions{})
		b := newBookings()
		book := workpulling.NewTask("book", b.book)
		twoWorkers(t, p, workpulling.Tasks(book))
		submit := func(account string, cents int) string {
			handle, err := book.Submit(t.Context(), p, booking{account, cents}, workpulling.JobOptions{UniqueName: "account ä " + account})
			wantError(t, err, nil)
			synctest.Sleep(100 * time.Millisecond)
			return handle.ID
		}
		running, waiting, merged := submit("a", 1), submit("a", 2), submit("a", 3)
		submit("b", 4)
		equal(t, "the job of a call while another waits", merged, waiting)
		equal(t, "a call has merged with a running job", waiting == running, false)
		got := b.after(time.Minute)
		equal(t, "finished jobs", got.done, []booking{{"a", 1}, {"b", 4}, {"a", 3}})
		equal(t, "most jobs at once", got.peak, map[string]int{"": 2, "a": 1, "b": 1})
	})
}

func TestFailureTaskRunsOnceForEachDeadLetter(t *testing.T) {
	type failure struct {
		workpulling.JobFailure
		Input booking
	}
	for name, c := range map[string]struct {
		run        func(context.Context) error
		options    workpulling.JobOptions
		wantReason string
	}{
		"an error": {run: func(context.Context) error { return errors.New("no such account") }, wantReason: "no such account"},
		"a timeout": {run: func(ctx context.Context) error {
			<-ctx.Done()
			return ctx.Err()
		}, wantReason: "timeout"},
		"an expiry": {
			run:     func(context.Context) error { return workpulling.RetryAfter(time.Minute, nil) },
			options: workpulling.JobOptions{ExpiresIn: 10 * time.Second}, wantReason: "expired",
		},
	} {
		inBubble(t, name, func(t *testing.T) {
			failures := make(chan failure, 10)
			failed := workpulling.NewTask("failed", func(ctx context.Context, in booking) (struct{}, error) {
				failures <- failure{workpulling.CurrentJob(ctx).Failure, in}
				return struct{}{}, nil
			})
			book := workpulling.NewTask("book", func(ctx context.Context, _ booking) (struct{}, error) { return struct{}{}, c.run(ctx) },
				workpulling.TaskOptions{Attempts: 2, Timeout: time.Second, OnFailure: failed})
			options := workpulling.ProducerOptions{Queue: workpulling.Local(t.TempDir()), NeverPause: true}
			p, stopProducer := runProducer(t, options)
			stopWorkers := twoWorkers(t, p, workpulling.Tasks(book, failed))
			handle, err := book.Submit(t.Context(), p, booking{"a", 7}, c.options)
			wantError(t, err, nil)
			synctest.Sleep(2 * time.Minute)
			equal(t, "failure jobs", len(failures), 1)

			stopWorkers()
			wantError(t, stopProducer(), nil)
			p, _ = runProducer(t, options)
			twoWorkers(t, p, workpulling.Tasks(book, failed))
			synctest.Sleep(2 * time.Minute)
			if len(failures) != 1 {
				t.Fatalf("%d failure jobs have run after a restart, want 1", len(failures))
			}
			if got := <-failures; got.ID != handle.ID || got.Input != (booking{"a", 7}) || !strings.Contains(got.Reason, c.wantReason) {
				t.Errorf("got %+v, want the job %s with its input and %q", got, handle.ID, c.wantReason)
			}
		})
	}
}

func TestAPlainQueueRefusesTaskLimitsByName(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		p, _ := runProducer(t, workpulling.ProducerOptions{Queue: func(ctx context.Context, flow string, window time.Duration) (queue.WorkQueue, error) {
			q, err := workpulling.Memory()(ctx, flow, window)
			return struct{ queue.WorkQueue }{q}, err
		}})
		book := workpulling.NewTask("book", newBookings().book, workpulling.TaskOptions{Concurrency: 1})
		w, _ := newWorker(t, workpulling.Tasks(book), workpulling.WorkerOptions{Flows: flowsOf(p)})
		synctest.Sleep(time.Minute)
		if stats := w.Stats(); stats.Registered || !strings.Contains(stats.Refusal, "book") {
			t.Errorf("got %+v, want a refusal that names the task", stats)
		}
		_, err := book.Submit(t.Context(), p, booking{}, workpulling.JobOptions{UniqueName: "a"})
		wantErrorText(t, err, workpulling.ErrUnsupported, "does not support unique jobs")
	})
}
