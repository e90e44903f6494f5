package workpulling

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/grpc"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/waits"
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
			seen = append(seen, fmt.Sprint(result, err))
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

// lastMember returns the ID of the member that has joined last.
func (b fanOutBed) lastMember(t *testing.T, batch Batch) string {
	members, _, err := b.ListJobs(t.Context(), JobFilter{Batch: batch.ID})
	wantError(t, err, nil)
	return members[len(members)-1].ID
}

// awaitHeld waits until a member holds the batch's final step, and all others have ended.
func (b fanOutBed) awaitHeld(t *testing.T, batch Batch, member string) {
	want := FinalStep{ID: batch.FinalStep.ID, State: StepHeld, HeldBy: member}
	testkit.Eventually(t, "the step is held", func() bool {
		now, _ := b.LookupBatch(t.Context(), batch.ID)
		return now.FinalStep == want && now.Stored == 0
	})
	b.wantWaiting(t, want.ID)
}

func TestAFinalStepReadsTheResults(t *testing.T) {
	for name, c := range map[string]struct {
		inputs []int
		// fail ends the last member without success. A person then releases the step.
		fail func(t *testing.T, b fanOutBed, member string)
		want []string
	}{
		"equal inputs": {inputs: []int{3, 2, 3}, want: []string{"9 <nil>", "4 <nil>", "9 <nil>"}},
		"no inputs":    {},
		"a dead letter": {[]int{-1}, func(t *testing.T, b fanOutBed, _ string) {
			b.work(t)
		}, []string{"0 workpulling: the job is a dead letter: negative"}},
		"a dropped dead letter": {[]int{2, -1}, func(t *testing.T, b fanOutBed, member string) {
			b.work(t)
			equal(t, errors.As(errorIn(b.WaitResult(t.Context(), member)), new(*DeadLetterError)), true)
			wantError(t, b.Drop(t.Context(), member, ""), nil)
		}, []string{"4 <nil>", "0 workpulling: the job is a dead letter: dropped"}},
		"a cancelled member": {[]int{2, 3}, func(t *testing.T, b fanOutBed, member string) {
			wantError(t, errorIn(b.Cancel(t.Context(), member, "")), nil)
			b.work(t)
		}, []string{"4 <nil>", "0 workpulling: the job was cancelled"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newFanOutBed(newTestProducer(t))
			batch, step := b.submit(t, c.inputs...)
			if c.fail == nil {
				b.work(t)
			} else {
				equal(t, batch.FinalStep, FinalStep{ID: step.ID, State: StepWaiting})
				member := b.lastMember(t, batch)
				c.fail(t, b, member)
				b.awaitHeld(t, batch, member)
				wantError(t, b.RunNow(t.Context(), step.ID, ""), nil)
			}
			got, err := step.Result(t.Context())
			wantError(t, err, nil)
			equal(t, got, c.want)
			_, err = b.FanOut(t.Context(), batch.Name, []Job{{ID: "7", Payload: []byte("7")}}, Job{})
			wantError(t, err, ErrConflict)
			another, _ := b.submit(t, 7, 8, 9, 10)
			equal(t, another.Total, int64(4))
		})
	}
}

func TestReplacingAMemberKeepsItsBatch(t *testing.T) {
	for _, through := range []string{"producer", "client"} {
		t.Run(through, func(t *testing.T) {
			client := newClientBed(t)
			p, _ := client.start(t)
			to := map[string]Replacer{"producer": p, "client": client}[through]
			b := newFanOutBed(p)
			b.work(t)
			batch, step := b.submit(t, 2, -1)
			member := b.lastMember(t, batch)
			b.awaitHeld(t, batch, member)
			wantError(t, errorIn(b.total.WithID(step.ID).Replace(t.Context(), to, "other")), nil)
			b.awaitHeld(t, batch, member)

			wantError(t, errorIn(b.square.WithID(member).Replace(t.Context(), to, 3)), nil)
			got, err := step.Result(t.Context())
			wantError(t, err, nil)
			equal(t, got, []string{"4 <nil>", "9 <nil>"})

			wantError(t, errorIn(b.square.WithID(member).Replace(t.Context(), to, 4)), ErrConflict)
			stats, err := b.Stats(t.Context())
			wantError(t, err, nil)
			equal(t, stats.Accepted, 5) // two members, the step, and two replacements
		})
	}
}

// resultPages answers ListBatchResults with its pages, and then fails.
type resultPages struct {
	pb.BatchesClient
	pages []*pb.ListBatchResultsResponse
}

func (r resultPages) ListBatchResults(_ context.Context, request *pb.ListBatchResultsRequest, _ ...grpc.CallOption) (*pb.ListBatchResultsResponse, error) {
	if int(request.GetAfter()) == len(r.pages) {
		return nil, endpoint.ErrUnavailable
	}
	return r.pages[request.GetAfter()], nil
}

func TestAFinalStepWithoutAllResultsFails(t *testing.T) {
	confirmed := func(body string) *pb.BatchResult {
		return &pb.BatchResult{State: "confirmed", Output: &pb.JobOutput{ContentType: jsonType, Body: []byte(body)}}
	}
	one, lost := confirmed("1"), &pb.BatchResult{State: "confirmed", Error: "expired"}
	page := func(total, next int64, results ...*pb.BatchResult) *pb.ListBatchResultsResponse {
		return &pb.ListBatchResultsResponse{Results: results, Next: next, Total: total}
	}
	type pages = []*pb.ListBatchResultsResponse
	for name, c := range map[string]struct {
		pages   pages
		want    []error
		outcome string
	}{
		"all results":          {pages{page(2, 1, one), page(2, 0, one)}, []error{nil, nil}, "confirmed"},
		"a loop that stops":    {pages{page(3, 0, confirmed("99"), lost)}, []error{nil}, "confirmed"},
		"an unknown member":    {pages{page(2, 0, &pb.BatchResult{State: "unknown"}, one)}, []error{ErrNoResult, nil}, "confirmed"},
		"a lost result":        {pages{page(3, 0, one, lost, one)}, []error{nil, ErrNoResult}, "nacked"},
		"another type":         {pages{page(2, 0, confirmed("[]"), one)}, []error{ErrNoResult}, "nacked"},
		"an unreadable page":   {pages{page(2, 1, one)}, []error{nil, ErrUnavailable}, "nacked"},
		"fewer than the total": {pages{page(2, 0, one)}, []error{nil, ErrNoResult}, "nacked"},
	} {
		t.Run(name, func(t *testing.T) {
			from := jobClient{jobs: jobs.Client{BatchesClient: resultPages{pages: c.pages}}}
			var got []error
			step := NewTask("step", func(ctx context.Context, _ int) (int, error) {
				for n, err := range indexTask.Results(ctx, from) {
					got = append(got, err)
					if n == 99 {
						break
					}
				}
				return 0, nil
			})
			job, _ := step.Job(0)
			job.Headers[waits.FinalStepHeader] = "|album"
			equal(t, RunJob(t.Context(), Tasks(step), Delivery{Job: job}).Outcome, c.outcome)
			if diff := cmp.Diff(c.want, got, cmpopts.EquateErrors()); diff != "" {
				t.Errorf("errors (-want +got)\n%s", diff)
			}
		})
	}
}

// runParent runs one attempt of a task that fans out its input. All attempts are of the same job.
func (b fanOutBed) runParent(t *testing.T, o BatchOptions, inputs ...int) (run JobRun, name string) {
	parent := NewTask("parent", func(ctx context.Context, inputs []int) (struct{}, error) {
		batch, err := b.square.Batch(ctx, b, inputs, o)
		name = batch.Name
		return struct{}{}, err
	})
	job, _ := parent.WithID("p").Job(inputs)
	run = RunJob(t.Context(), Tasks(parent), Delivery{Job: job})
	return run, name
}

func (b fanOutBed) wantTotal(t *testing.T, name string, want int64) {
	t.Helper()
	batch, err := b.LookupBatch(t.Context(), name)
	wantError(t, err, nil)
	equal(t, batch.Total, want)
}

func TestARetriedParentDropsNoMember(t *testing.T) {
	then, _ := indexTask.Job(0)
	for name, c := range map[string]struct {
		then            Job
		cancel          bool
		second          []int
		outcome, reason string
		total           int64
	}{
		"the same members":             {then: then, second: []int{2, 1}, outcome: "confirmed", total: 2},
		"another page without a step":  {second: []int{3}, outcome: "confirmed", total: 3},
		"another page after the step":  {then: then, second: []int{3}, outcome: "rejected", reason: "its own Name", total: 2},
		"another page after a cancel":  {cancel: true, second: []int{3}, outcome: "rejected", reason: "was cancelled", total: 2},
		"the same page after a cancel": {cancel: true, second: []int{1, 2}, outcome: "confirmed", total: 2},
	} {
		t.Run(name, func(t *testing.T) {
			b := newFanOutBed(newTestProducer(t))
			_, batch := b.runParent(t, BatchOptions{Then: c.then}, 1, 2)
			if c.cancel {
				wantError(t, errorIn(b.CancelJobs(t.Context(), JobFilter{Batch: batch}, "")), nil)
			}
			run, _ := b.runParent(t, BatchOptions{Then: c.then}, c.second...)
			equal(t, run.Outcome, c.outcome)
			contains(t, run.Reason, c.reason)
			b.wantTotal(t, batch, c.total)
		})
	}
}

func TestCancellingAParentThatHasSucceededStopsItsFanOut(t *testing.T) {
	b := newFanOutBed(newTestProducer(t))
	then, _ := b.total.Job("all")
	parent := NewTask("parent", func(ctx context.Context, inputs []int) (string, error) {
		batch, err := b.square.Batch(ctx, b, inputs, BatchOptions{Then: then, Members: JobOptions{Key: "acme", Delay: time.Hour}})
		return batch.ID, err
	})
	background(t, func(ctx context.Context) error {
		return RunWorker(ctx, Tasks(parent), WorkerOptions{Flows: []Flow{{Producer: b.Producer}}})
	})
	job, err := parent.Submit(t.Context(), b, []int{7, 7})
	wantError(t, err, nil)
	id, err := job.Result(t.Context())
	wantError(t, err, nil)
	wantError(t, errorIn(b.Cancel(t.Context(), job.ID, "")), nil)
	wantError(t, errorIn(b.Cancel(t.Context(), job.ID, "")), ErrFinished)

	cancelled, _, err := b.ListJobs(t.Context(), JobFilter{State: StateCancelled, Key: "acme"})
	wantError(t, err, nil)
	equal(t, len(cancelled), 3)
	equal(t, cancelled[2].ID, "|then|"+id)
	equal(t, strings.Contains(cancelled[0].ID, fmt.Sprintf("%x", sha256.Sum256([]byte("7")))[:16]), false)
}

func TestAMemberThatTheLastRunHasNotRepeatedHoldsTheStep(t *testing.T) {
	b := newFanOutBed(newTestProducer(t))
	b.work(t)
	earlier, err := b.square.Batch(t.Context(), b, []int{1, 2})
	wantError(t, err, nil)
	then, _ := b.total.Job("all")
	batch, err := b.square.Batch(t.Context(), b, []int{2, 3}, BatchOptions{Then: then, Resume: earlier.Name})
	wantError(t, err, nil)
	testkit.Eventually(t, "the step is held", func() bool {
		now, _ := b.LookupBatch(t.Context(), batch.ID)
		return now.FinalStep.State == StepHeld
	})
	wantError(t, b.RunNow(t.Context(), batch.FinalStep.ID, ""), nil)
	got, err := Handle[[]string]{ID: batch.FinalStep.ID, Client: b}.Result(t.Context())
	wantError(t, err, nil)
	equal(t, got, []string{"1 <nil>", "4 <nil>", "9 <nil>"})
}

// newNarrowBed has room for two waiting jobs, and refuses others after a second.
func newNarrowBed(t *testing.T) fanOutBed {
	p, err := NewProducer(ProducerOptions{
		Flow: "shop", Queue: Memory(), Results: ResultOptions{Retention: time.Hour}, BacklogJobs: 2, CreditWait: time.Second, StopGrace: time.Millisecond,
	})
	wantError(t, err, nil)
	background(t, p.Run)
	return newFanOutBed(p)
}

func TestAParentAtAFullBacklogFreesItsSlot(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		b := newNarrowBed(t)
		then, _ := b.total.Job("all")
		run, name := b.runParent(t, BatchOptions{Then: then}, 1, 2, 3)
		equal(t, run.Outcome, "delayed")
		equal(t, run.RetryAfter, 5*time.Second)
		b.wantTotal(t, name, 2)

		wantError(t, errorIn(b.CloseBatch(t.Context(), name)), nil) // by hand, which does not seal it
		b.work(t)
		run, _ = b.runParent(t, BatchOptions{Then: then}, 1, 2, 3)
		equal(t, run.Outcome, "confirmed")
		batch, err := b.LookupBatch(t.Context(), name)
		wantError(t, err, nil)
		got, err := Handle[[]string]{ID: batch.FinalStep.ID, Client: b}.Result(t.Context())
		wantError(t, err, nil)
		equal(t, got, []string{"1 <nil>", "4 <nil>", "9 <nil>"})
	})
}

func TestABatchThatGrowsSlowlyGoesOn(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		b := newNarrowBed(t)
		slow := func(ctx context.Context, _ Delivery) error {
			backoff.Sleep(ctx, 3*time.Second)
			return nil
		}
		background(t, func(ctx context.Context) error {
			return RunWorker(ctx, slow, WorkerOptions{Flows: []Flow{{Producer: b.Producer}}, Concurrency: 1})
		})
		run, name := b.runParent(t, BatchOptions{}, make([]int, 20)...)
		equal(t, run.Outcome, "confirmed")
		b.wantTotal(t, name, 20)
	})
}

func TestAFailedBatchIsContinued(t *testing.T) {
	for name, c := range map[string]struct {
		pause             time.Duration
		inputs            []int
		resume, continues bool
	}{
		"an equal call":     {inputs: []int{3, 2, 1}, continues: true},
		"another call":      {inputs: []int{1, 2, 4}},
		"a late equal call": {inputs: []int{1, 2, 3}, pause: failedBatchRetention},
		"Resume":            {inputs: []int{1, 2, 3}, resume: true, continues: true},
		"a late Resume":     {inputs: []int{1, 2, 3}, pause: failedBatchRetention, resume: true, continues: true},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				b := newNarrowBed(t)
				call := func(resume string, inputs ...int) (Batch, error) {
					then, _ := b.total.Job("all")
					return b.square.Batch(t.Context(), b, inputs, BatchOptions{Then: then, Resume: resume})
				}
				failed, err := call("", 1, 2, 3)
				equal(t, isBackPressure(err), true)
				b.work(t)
				backoff.Sleep(t.Context(), c.pause)
				resume := ""
				if c.resume {
					resume = failed.Name
				}
				second, err := call(resume, c.inputs...)
				wantError(t, err, nil)
				equal(t, second.Name == failed.Name, c.continues)
				equal(t, second.Total, 3)

				third, err := call("", c.inputs...)
				wantError(t, err, nil)
				equal(t, third.Name == second.Name, false)
			})
		})
	}
}

func TestFailedBatchesAreBounded(t *testing.T) {
	var failed failedBatches
	for n := range maxFailedBatches + 1 {
		failed.add([sha256.Size]byte{}, strconv.Itoa(n))
	}
	equal(t, failed.take([sha256.Size]byte{}, ""), "1")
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
	b.work(t)
	step.Client = b
	got, err := step.Result(t.Context())
	wantError(t, err, nil)
	equal(t, strings.Join(got, ","), "25 <nil>")
}

func TestABulkCancellationTakesTheFinalStep(t *testing.T) {
	for name, filter := range map[string]JobFilter{"a batch": {Batch: "album", Limit: 1}, "a flow": {State: StateStored, Limit: 1}} {
		t.Run(name, func(t *testing.T) {
			b := newFanOutBed(newTestProducer(t))
			batch, step := b.submit(t, 1, 2)
			if filter.Batch != "" {
				filter.Batch = batch.Name
			}
			for more := true; more; more = filter.After != 0 {
				page, err := b.CancelJobs(t.Context(), filter, "")
				wantError(t, err, nil)
				filter.After = page.Next
			}
			wantError(t, errorIn(b.Result(t.Context(), step.ID)), ErrCancelled)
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

// fanOutRecorder notes whether each request announces a final step.
type fanOutRecorder struct {
	pb.FanOutsClient
	stepFollows []bool
}

func (r *fanOutRecorder) FanOut(ctx context.Context, request *pb.FanOutRequest, _ ...grpc.CallOption) (*pb.BatchStatus, error) {
	r.stepFollows = append(r.stepFollows, request.GetStepFollows())
	return r.FanOutsClient.FanOut(ctx, request)
}

func TestALargeBatchTakesSeveralRequests(t *testing.T) {
	b := newFanOutBed(newTestProducer(t))
	recorder := &fanOutRecorder{FanOutsClient: b.jobs.FanOutsClient}
	b.jobs.FanOutsClient = recorder
	batch, _ := b.submit(t, make([]int, 2001)...)
	equal(t, batch.Stored, 2001)
	equal(t, batch.State, BatchClosed)
	equal(t, recorder.stepFollows, []bool{true, true, true, true})
}
