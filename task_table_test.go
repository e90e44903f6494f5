package workpulling

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/protocol"
)

func wrap(handler Handler) Handler {
	return func(ctx context.Context, d Delivery) error { return handler(ctx, d) }
}

// watchTasks returns the table of a worker with this handler, and the JSON of its announcements.
func watchTasks(handler Handler) (*taskTable, *[]string) {
	tasks, announced := newTaskTable(handler), new([]string)
	tasks.announceTo(func(table *protocol.TaskTable) { *announced = append(*announced, string(table.JSON())) })
	return tasks, announced
}

func jobOfTask(name string) Delivery {
	return Delivery{Headers: map[string]string{"ce-type": name}, Payload: []byte("1")}
}

func TestOnlyLimitedJobsOfALimitedTaskRun(t *testing.T) {
	handler := Tasks(NewTask("locate", echo[int], TaskOptions{Rate: "2/s"}), NewTask("plain", echo[int]))
	tasks, announced := watchTasks(handler)
	const table = `{"tasks":[{"name":"locate","startsPerSecond":2},{"name":"plain"}]}`
	equal(t, runHandler(t.Context(), handler, jobOfTask("plain"), producerView{tasks: tasks}).Outcome, protocol.Confirmed)
	equal(t, runHandler(t.Context(), handler, jobOfTask("locate"), producerView{tasks: tasks, limited: true}).Outcome, protocol.Confirmed)
	equal(t, RunJob(t.Context(), handler, jobOfTask("locate")).Outcome, "confirmed")
	equal(t, *announced, []string{table})

	held := runHandler(t.Context(), handler, jobOfTask("locate"), producerView{tasks: tasks})
	equal(t, []any{held.Outcome, held.RetryAfter}, []any{protocol.Delayed, time.Second})
	contains(t, held.Reason, "does not apply")
	equal(t, *announced, []string{table, table})
}

func TestAWrapperAnnouncesTheTasksThatItsJobsReach(t *testing.T) {
	shared := NewTask("shared", echo[int])
	byFlow := map[string]Handler{
		"a":     Tasks(NewTask("a", echo[int], TaskOptions{Concurrency: 1}), shared),
		"b":     Tasks(NewTask("b", echo[int]), shared),
		"rival": Tasks(NewTask("a", echo[int]), shared),
	}
	calls := 0
	router := func(ctx context.Context, d Delivery) error {
		calls++
		return byFlow[d.Flow](ctx, d)
	}
	tasks, announced := watchTasks(router)
	equal(t, []int{calls, len(*announced)}, []int{0, 0})
	run := func(flow string) error {
		d := jobOfTask("shared")
		d.Flow = flow
		return callHandler(t.Context(), router, d, producerView{tasks: tasks})
	}
	wantError(t, errors.Join(run("a"), run("b"), run("a")), nil)
	err := run("rival")
	wantError(t, err, ErrDelayed)
	contains(t, err.Error(), `two tasks named "a"`)
	equal(t, *announced, []string{
		`{"tasks":[{"name":"a","concurrency":1},{"name":"shared"}],"others":true}`,
		`{"tasks":[{"name":"a","concurrency":1},{"name":"shared"},{"name":"b"}],"others":true}`,
	})
}

func TestFailureTaskInServeAndInAWorker(t *testing.T) {
	for name, work := range workers {
		for style, adapt := range map[string]func(Handler) Handler{"plain": func(h Handler) Handler { return h }, "wrapped": wrap} {
			t.Run(name+"/"+style, func(t *testing.T) {
				failures := make(chan JobFailure, 1)
				failed := NewTask("failed", func(ctx context.Context, _ int) (struct{}, error) {
					failures <- CurrentJob(ctx).Failure
					return struct{}{}, nil
				})
				book := NewTask("book", func(ctx context.Context, _ int) (int, error) {
					equal(t, CurrentJob(ctx).Failure, JobFailure{ID: "passed on"}) // as after "Run again"
					return 0, Reject(errors.New("no such account: ä"))
				}, TaskOptions{OnFailure: failed})
				p := newTestProducer(t)
				work(t, p, adapt(Tasks(book, failed)), time.Minute)
				job, err := book.Job(1)
				wantError(t, err, nil)
				job.Headers[protocol.HeaderFailed] = "passed on"
				_, err = p.Submit(t.Context(), job)
				wantError(t, err, nil)
				select {
				case failure := <-failures:
					equal(t, failure.ID, job.ID)
					contains(t, failure.Reason, "no such account: ä")
				case <-time.After(testkit.Timeout):
					t.Fatal("the failure task has not run")
				}
			})
		}
	}
}

func TestServeAnnouncesWithEachHello(t *testing.T) {
	announced := make(chan string, 2)
	app := newServedApp(func(table *protocol.TaskTable) { announced <- string(table.JSON()) })
	app.serve(t, Tasks(NewTask("a", echo[int])))
	app.stopSocket()
	app.listen(t)
	const table = `{"tasks":[{"name":"a"}]}`
	equal(t, []string{<-announced, <-announced}, []string{table, table})
}

func TestATaskWithOneAttemptRunsOnlyIfItsStartIsRecordedOrCannotBe(t *testing.T) {
	handler := Tasks(NewTask("charge", echo[int], TaskOptions{Attempts: 1}))
	tasks, announced := watchTasks(handler)
	warnings := 0
	tasks.warn = func(string, ...any) { warnings++ }
	run := func(applied string) protocol.Outcome {
		return runHandler(t.Context(), handler, jobOfTask("charge"), producerView{tasks: tasks, applied: protocol.ParseApplied(applied)}).Outcome
	}
	equal(t, *announced, []string{`{"tasks":[{"name":"charge","attempts":1}]}`})
	equal(t, []any{run("attempts"), run("none"), len(*announced), warnings}, []any{protocol.Confirmed, protocol.Delayed, 2, 0})
	equal(t, []any{run(""), run(""), warnings}, []any{protocol.Confirmed, protocol.Confirmed, 1})
}
