package workpulling

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// fanOutBed has a task square, which rejects negative numbers, and a final step that lists its results.
type fanOutBed struct {
	*Producer
	square Task[int, int]
	total  Task[string, []string]
}

func newFanOutBed(p *Producer) fanOutBed {
	b := fanOutBed{Producer: p}
	b.square = NewTask("square", func(_ context.Context, n int) (int, error) {
		if n < 0 {
			return 0, Reject(errors.New("negative"))
		}
		return n * n, nil
	})
	b.total = NewTask("total", func(ctx context.Context, _ string) (seen []string, _ error) {
		if delay := CurrentJob(ctx).Headers["workpulling-delay"]; delay != "" {
			return nil, Reject(errors.New("the step sees the delay " + delay))
		}
		for result, err := range b.square.Results(ctx, p) {
			seen = append(seen, fmt.Sprint(result, err == nil))
		}
		return seen, nil
	})
	return b
}

func (b fanOutBed) work(t *testing.T) {
	background(t, func(ctx context.Context) error {
		return RunWorker(ctx, Tasks(b.square, b.total), WorkerOptions{Flows: []Flow{{Producer: b.Producer}}, Concurrency: 2})
	})
}

// submit returns the batch and its final step.
func (b fanOutBed) submit(t *testing.T, inputs ...int) (Batch, Handle[[]string]) {
	then, err := b.total.Job("all")
	wantError(t, err, nil)
	batch, err := b.square.Batch(t.Context(), b, inputs, BatchOptions{Name: "album", Then: then})
	wantError(t, err, nil)
	return batch, Handle[[]string]{ID: "|then|" + batch.ID, Client: b}
}

func (b fanOutBed) wantWaiting(t *testing.T, step string) {
	t.Helper()
	listed, _, err := b.ListJobs(t.Context(), JobFilter{IDPrefix: step})
	wantError(t, err, nil)
	found, err := b.Lookup(t.Context(), step)
	wantError(t, err, nil)
	stored, err := b.ReadJob(t.Context(), step)
	wantError(t, err, nil)
	equal(t, stored.Headers["workpulling-delay"], "")
	for _, job := range []JobStatus{listed[0], found} {
		contains(t, job.BlockedBy, `|album-`)
		equal(t, job.Options.NotBefore, time.Time{})
	}
}

func TestAFinalStepReadsTheResults(t *testing.T) {
	for name, c := range map[string]struct {
		inputs []int
		// decide is called once the last member is a dead letter.
		decide func(ctx context.Context, b fanOutBed, letter, step string) error
		want   []string
	}{
		"equal inputs": {inputs: []int{3, 2, 3}, want: []string{"9 true", "4 true", "9 true"}},
		"no inputs":    {},
		"a dropped dead letter": {[]int{2, -1}, func(ctx context.Context, b fanOutBed, letter, _ string) error {
			return b.Drop(ctx, letter, "")
		}, []string{"4 true", "0 false"}},
		"a step that is started by hand": {[]int{-1}, func(ctx context.Context, b fanOutBed, _, step string) error {
			return b.RunNow(ctx, step, "")
		}, []string{"0 false"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFanOutBed(newTestProducer(t))
			b.work(t)
			batch, step := b.submit(t, c.inputs...)
			if c.decide != nil {
				members, _, err := b.ListJobs(t.Context(), JobFilter{Batch: batch.ID})
				wantError(t, err, nil)
				letter := members[len(members)-1].ID
				_, err = b.WaitResult(t.Context(), letter)
				equal(t, errors.As(err, new(*DeadLetterError)), true)
				b.wantWaiting(t, step.ID)
				wantError(t, c.decide(t.Context(), b, letter, step.ID), nil)
			}
			got, err := step.Result(t.Context())
			wantError(t, err, nil)
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("results (-want +got)\n%s", diff)
			}
			repeat, err := b.FanOut(t.Context(), batch.Name, []Job{{ID: "7", Payload: []byte("7")}}, Job{})
			wantError(t, err, nil)
			equal(t, repeat.Total, int64(len(c.inputs)))
			another, _ := b.submit(t, 7, 8, 9, 10)
			equal(t, another.Total, int64(4))
		})
	}
}

func TestAFinalStepWaitsAfterARestart(t *testing.T) {
	dir := t.TempDir()
	start := func() (fanOutBed, func()) {
		p, err := NewProducer(ProducerOptions{Flow: "shop", Queue: Local(dir), Results: ResultOptions{Retention: time.Hour}, StopGrace: time.Millisecond})
		wantError(t, err, nil)
		return newFanOutBed(p), background(t, p.Run)
	}
	b, stop := start()
	_, step := b.submit(t, 5)
	stop()
	b, _ = start()
	b.wantWaiting(t, step.ID)
	_, err := b.Replace(t.Context(), Job{ID: step.ID, Payload: []byte("{}")})
	wantError(t, err, ErrNotFinished)
	b.work(t)
	step.Client = b
	got, err := step.Result(t.Context())
	wantError(t, err, nil)
	equal(t, strings.Join(got, ","), "25 true")
}

func TestABulkCancellationTakesTheFinalStepFirst(t *testing.T) {
	for name, filter := range map[string]JobFilter{"a batch": {Batch: "album", Limit: 1}, "a flow": {State: StateStored, Limit: 1}} {
		t.Run(name, func(t *testing.T) {
			b := newFanOutBed(newTestProducer(t))
			batch, step := b.submit(t, 1, 2)
			if filter.Batch != "" {
				filter.Batch = batch.Name
			}
			_, err := b.jobs.CancelMatching(t.Context(), filter.Batch, filter.encode(), "") // only the first page
			wantError(t, err, nil)
			_, err = b.Result(t.Context(), step.ID)
			wantError(t, err, ErrCancelled)
		})
	}
}

func TestAFinalStepHasNoTimes(t *testing.T) {
	b := newFanOutBed(newTestProducer(t))
	then, _ := b.total.Job("all", JobOptions{Delay: time.Second})
	batch, err := b.square.Batch(t.Context(), b, []int{1}, BatchOptions{Then: then})
	wantError(t, err, ErrInvalid)
	_, err = b.LookupBatch(t.Context(), batch.Name)
	wantError(t, err, ErrUnknownBatch)
}

func TestATaskNamesItsBatches(t *testing.T) {
	b := newFanOutBed(newTestProducer(t))
	type call struct{ Name, Then string }
	parent := NewTask("parent", func(ctx context.Context, calls []call) (name string, _ error) {
		for _, c := range calls {
			then, _ := b.total.Job(c.Then)
			batch, err := b.square.Batch(ctx, b, []int{1}, BatchOptions{Name: c.Name, Then: then})
			if err != nil {
				return "", err
			}
			name = batch.Name
		}
		return name, nil
	})
	run := func(sequence int64, calls ...call) JobRun {
		job, _ := parent.WithID("p").Job(calls)
		return RunJob(t.Context(), Tasks(parent), Delivery{Job: job, Sequence: sequence})
	}
	first := string(run(1, call{}).Output.Body)
	equal(t, string(run(1, call{}).Output.Body), first)
	contains(t, run(1, call{}, call{}).Reason, "give each call another Name")
	for _, other := range []JobRun{run(2, call{}), run(1, call{}, call{Name: "b"}), run(1, call{}, call{Then: "b"})} {
		equal(t, other.Outcome, "confirmed")
		equal(t, string(other.Output.Body) == first, false)
	}
}

func TestALargeBatchTakesSeveralRequests(t *testing.T) {
	batch, _ := newFanOutBed(newTestProducer(t)).submit(t, make([]int, 2001)...)
	equal(t, batch.Stored, 2001)
	equal(t, batch.State, BatchClosed)
}
