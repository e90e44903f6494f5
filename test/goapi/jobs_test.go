package goapi_test

import (
	"context"
	"errors"
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/workpulling/workpulling"
)

// jobAPI is what Producer and Client have in common.
type jobAPI interface {
	Submit(context.Context, workpulling.Job) (workpulling.Receipt, error)
	Capabilities(context.Context) ([]string, error)
	Lookup(context.Context, string) (workpulling.JobStatus, error)
	ListJobs(context.Context, workpulling.JobFilter) ([]workpulling.JobStatus, int64, error)
	ListKeys(context.Context, int) ([]workpulling.KeyStatus, error)
	ReadJob(context.Context, string) (workpulling.Job, error)
	Result(context.Context, string) (workpulling.Output, error)
	WaitResult(context.Context, string) (workpulling.Output, error)
	Cancel(ctx context.Context, id, reason string) (workpulling.Cancellation, error)
	CancelJobs(context.Context, workpulling.JobFilter, string) (workpulling.BulkCancellation, error)
	RunNow(ctx context.Context, id, reason string) error
	Replace(context.Context, workpulling.Job) (workpulling.Receipt, error)
	AddToBatch(context.Context, string, ...workpulling.Receipt) error
	CloseBatch(context.Context, string) (workpulling.Batch, error)
	LookupBatch(context.Context, string) (workpulling.Batch, error)
	ListBatches(ctx context.Context, after int64, limit int) ([]workpulling.Batch, int64, error)
	RedriveBatch(ctx context.Context, batch, reason string) (int, error)
	BatchResults(context.Context, string) iter.Seq2[workpulling.BatchResult, error]
}

// expect returns a check of a call's results.
func expect[T any](t *testing.T, want T) func(T, error) {
	return func(got T, err error) {
		t.Helper()
		if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(workpulling.JobStatus{}, "StoredAt")); err != nil || diff != "" {
			t.Errorf("error %v (-want +got):\n%s", err, diff)
		}
	}
}

func failure[T any](_ T, err error) error { return err }

func expectError(t *testing.T, want, got error) {
	t.Helper()
	if !errors.Is(got, want) {
		t.Errorf("got the error %v, want %v", got, want)
	}
}

func TestProducerAndClientOperateJobs(t *testing.T) {
	for _, name := range []string{"producer", "client"} {
		t.Run(name, func(t *testing.T) {
			options := quick(workpulling.Memory())
			options.Listen, options.SharedSecret = "127.0.0.1:0", t.TempDir()+"/secret"
			options.Results = workpulling.ResultOptions{Retention: time.Hour, MaxResultBytes: 10}
			producer, _ := newProducer(t, options)
			newWorker(t, func(ctx context.Context, d workpulling.Delivery) error {
				if d.ID == "bad" {
					return workpulling.Reject(errors.New("broken"))
				}
				workpulling.SetResult(ctx, "text/plain", []byte(d.ID))
				return nil
			}, workpulling.WorkerOptions{Flows: []workpulling.Flow{{Producer: producer}}})
			var api jobAPI = producer
			if name == "client" {
				client, err := workpulling.Dial(workpulling.Flow{Address: producer.Address()},
					workpulling.ClientOptions{Identity: workpulling.SharedSecret(options.SharedSecret, "shop")})
				if err != nil {
					t.Fatal(err)
				}
				start(t, client)
				api = client
			}
			operateJobs(t, api)
			operateBatches(t, api)
		})
	}
}

func operateJobs(t *testing.T, api jobAPI) {
	ctx, due := t.Context(), time.Now().Add(time.Hour).Truncate(time.Second)
	submit := func(id string, options workpulling.JobOptions) error {
		return failure(api.Submit(ctx, workpulling.Job{ID: id, Payload: []byte("x"), Options: options}))
	}
	options := workpulling.JobOptions{NotBefore: due, Expires: due.Add(time.Hour), Priority: workpulling.PriorityHigh, Key: "tenant"}
	for _, id := range []string{"a", "b", "c"} {
		expectError(t, nil, submit(id, options))
	}
	for _, id := range []string{"bad", "a-long-answer"} {
		expectError(t, nil, submit(id, workpulling.JobOptions{}))
	}
	if err := submit("d", workpulling.JobOptions{Delay: -1}); !errors.Is(err, workpulling.ErrInvalid) || !strings.Contains(err.Error(), "delay") {
		t.Errorf("a negative delay: %v", err)
	}
	expectError(t, workpulling.ErrInvalid, submit("d", workpulling.JobOptions{Expires: due, ExpiresIn: time.Hour}))
	expectError(t, workpulling.ErrUnknown, failure(api.Lookup(ctx, "d")))
	if names, err := api.Capabilities(ctx); !slices.Contains(names, "scheduling") {
		t.Errorf("the capabilities are %v, %v", names, err)
	}

	a := workpulling.JobStatus{
		ID: "a", Sequence: 1, State: workpulling.StateStored, Phase: workpulling.PhaseScheduled, Options: options, PayloadBytes: 1,
	}
	expect(t, a)(api.Lookup(ctx, "a"))
	page, next, err := api.ListJobs(ctx, workpulling.JobFilter{State: workpulling.PhaseScheduled, Key: "tenant", Limit: 1})
	expect(t, []workpulling.JobStatus{a})(page, err)
	expect(t, int64(1))(next, nil)
	expect(t, []workpulling.KeyStatus{{Key: "tenant", Waiting: 3}})(api.ListKeys(ctx, 0))
	stored, err := api.ReadJob(ctx, "a")
	expect(t, "x")(string(stored.Payload), err)

	expectError(t, workpulling.ErrNotFinished, failure(api.Result(ctx, "a")))
	brief, cancel := context.WithTimeout(ctx, time.Millisecond)
	defer cancel()
	expectError(t, workpulling.ErrUnavailable, failure(api.WaitResult(brief, "a")))
	expectError(t, nil, api.RunNow(ctx, "a", "urgent"))
	expect(t, workpulling.Output{ContentType: "text/plain", Body: []byte("a")})(api.WaitResult(ctx, "a"))
	expectError(t, workpulling.ErrFinished, failure(api.Cancel(ctx, "a", "")))
	expectError(t, workpulling.ErrNoResult, failure(api.WaitResult(ctx, "a-long-answer")))
	dead, _ := errors.AsType[*workpulling.DeadLetterError](failure(api.WaitResult(ctx, "bad")))
	expect(t, &workpulling.DeadLetterError{Reason: "broken"})(dead, nil)
	if bad, err := api.Lookup(ctx, "bad"); len(bad.History) != 1 || bad.History[0].Outcome != "rejected" {
		t.Errorf("the history is %+v, %v", bad.History, err)
	}

	expect(t, workpulling.Cancellation{Cancelled: true})(api.Cancel(ctx, "b", "mistake"))
	expectError(t, workpulling.ErrCancelled, failure(api.Result(ctx, "b")))
	expectError(t, workpulling.ErrInvalid, failure(api.CancelJobs(ctx, workpulling.JobFilter{}, "")))
	expect(t, workpulling.BulkCancellation{Cancelled: 1})(api.CancelJobs(ctx, workpulling.JobFilter{Key: "tenant"}, ""))
}

func operateBatches(t *testing.T, api jobAPI) {
	ctx, later := t.Context(), workpulling.JobOptions{Delay: time.Hour}
	for _, job := range []workpulling.Job{{ID: "bad"}, {ID: "fixed", Options: later}, {ID: "unwanted", Options: later}} {
		job.Payload = []byte("x")
		receipt, err := api.Submit(ctx, job)
		expectError(t, nil, errors.Join(err, api.AddToBatch(ctx, "may", receipt)))
	}
	expectError(t, nil, failure(api.CloseBatch(ctx, "may")))
	waiting, _, err := api.ListJobs(ctx, workpulling.JobFilter{Batch: "may", State: workpulling.StateStored})
	expect(t, 2)(len(waiting), err)
	expectError(t, nil, failure(api.Replace(ctx, workpulling.Job{ID: "fixed", Payload: []byte("y")})))
	expectError(t, nil, failure(api.WaitResult(ctx, "fixed")))
	expect(t, workpulling.BulkCancellation{Cancelled: 1})(api.CancelJobs(ctx, workpulling.JobFilter{Batch: "may"}, ""))
	batch, err := api.LookupBatch(ctx, "may")
	expect(t, workpulling.BatchComplete)(batch.State, err)
	listed, _, err := api.ListBatches(ctx, 0, 0)
	expect(t, []workpulling.Batch{batch})(listed, err)
	var states []workpulling.State
	for result, err := range api.BatchResults(ctx, "may") {
		expectError(t, nil, err)
		states = append(states, result.State)
	}
	expect(t, []workpulling.State{workpulling.StateDeadLettered, workpulling.StateConfirmed, workpulling.StateCancelled})(states, nil)
	expect(t, 1)(api.RedriveBatch(ctx, "may", ""))
}

func TestProducerRefusesUnusableJobOptions(t *testing.T) {
	for _, options := range []workpulling.ProducerOptions{
		{Keys: workpulling.KeyOptions{StrictOrder: true, MaxConcurrency: 2}},
		{Limits: workpulling.LimitOptions{StartsPerSecond: -1}},
		{Dispatch: "Random"},
		{Results: workpulling.ResultOptions{MaxBytes: 1 << 20}},
		{Results: workpulling.ResultOptions{Retention: time.Hour, MaxBytes: 100}},
		{Results: workpulling.ResultOptions{Retention: time.Hour, MaxResultBytes: 9 << 20}},
	} {
		options.Queue = workpulling.Memory()
		if _, err := workpulling.NewProducer(options); err == nil {
			t.Errorf("accepted %+v %+v %+v", options.Keys, options.Limits, options.Results)
		}
	}
}

func TestARepeatRunsAgainOnlyAfterItsResultOrAnExplicitWindow(t *testing.T) {
	for window, want := range map[time.Duration]workpulling.Verdict{0: workpulling.AlreadyConfirmed, 10 * time.Minute: workpulling.Stored} {
		inBubble(t, window.String(), func(t *testing.T) {
			p, _ := runProducer(t, workpulling.ProducerOptions{
				DeduplicationWindow: window, Results: workpulling.ResultOptions{Retention: time.Hour}, Heartbeat: time.Minute,
			})
			newWorker(t, workFor(0), workpulling.WorkerOptions{Flows: flowsOf(p)})
			awaitConfirmed(t, p, submitOne(t, p, job("a")))
			<-time.After(50 * time.Minute)
			equal(t, "the verdict after lunch", submitOne(t, p, job("a")).Verdict, want)
			<-time.After(11 * time.Minute)
			equal(t, "the verdict after both times", submitOne(t, p, job("a")).Verdict, workpulling.Stored)
		})
	}
}
