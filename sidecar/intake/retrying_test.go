package intake_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	. "github.com/onsi/gomega"

	"github.com/workpulling/workpulling"
	"github.com/workpulling/workpulling/client"
	"github.com/workpulling/workpulling/runtime/endpoint"
	jobservice "github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// failingWorld backs off and delays for an hour. A payload has a letter for each try of its job:
// f fails, d delays and r rejects. Later tries succeed.
type failingWorld struct {
	*world
	*WithT
	flow  *client.Flow
	mu    sync.Mutex
	tries map[string]int
}

func newFailingWorld(t *testing.T, q queue.WorkQueue) *failingWorld {
	w := &failingWorld{WithT: NewWithT(t), tries: map[string]int{}}
	w.world = newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Config.BackoffInitial, p.Config.BackoffMax, p.Config.NeverPause = time.Hour, time.Hour, true
		o.Authorizer = users
		if q != nil {
			p.Queue = q
		}
	})
	w.flow = serveSocket(t, asUser("admin", w.server.Config.Handler))
	return w
}

func (w *failingWorld) handle(_ context.Context, d protocol.Delivery) endpoint.Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	script, try := d.Job.Data(), w.tries[d.Job.MessageID]
	w.tries[d.Job.MessageID]++
	if try >= len(script) {
		return endpoint.Result{Outcome: protocol.Confirmed}
	}
	outcomes := map[byte]protocol.Outcome{'f': protocol.Nacked, 'd': protocol.Delayed, 'r': protocol.Rejected}
	result := endpoint.Result{Outcome: outcomes[script[try]]}
	if result.Outcome == protocol.Delayed {
		result.RetryAfter = time.Hour
	}
	return result
}

// add submits a job, whose request ends with its id and payload.
func (w *failingWorld) add(t *testing.T, requests ...string) {
	for _, request := range requests {
		play(t, w.server.Config.Handler, step{"admin", "POST jobs " + request, 201, ""})
	}
}

// awaits waits until each job has the stored state and number of tries, as in "scheduled 1".
func (w *failingWorld) awaits(want map[string]string) {
	w.t.Helper()
	for id, state := range want {
		w.until(id+" is "+state, func() bool {
			job, _ := w.flow.Job(w.t.Context(), id)
			if job.Phase != "" {
				job.State = job.Phase
			}
			return fmt.Sprint(job.State, " ", len(job.History)) == state
		})
	}
}

func TestRetryEndsOnlyBackOffs(t *testing.T) {
	q, err := memory.New(memory.Options{DeduplicationWindow: time.Hour})
	NewWithT(t).Expect(err).NotTo(HaveOccurred())
	defer q.Close()
	untouched := map[string]string{"reminder": "scheduled 0", "delayed": "scheduled 1", "failed-then-delayed": "scheduled 2"}
	everyJob := []int64{1, 2, 3, 4, 5, 6}

	t.Run("in the session of the delays", func(t *testing.T) {
		w, ctx := newFailingWorld(t, q), t.Context()
		w.work(w.handle)
		w.add(t, "Workpulling-Delay:1h Idempotency-Key:reminder x", "Idempotency-Key:delayed d", "Idempotency-Key:failed-then-delayed fd",
			"Idempotency-Key:repaired f", "Idempotency-Key:broken fff", "Idempotency-Key:dead r")
		w.awaits(map[string]string{
			"delayed": "scheduled 1", "failed-then-delayed": "scheduled 1", "repaired": "scheduled 1", "broken": "scheduled 1", "dead": "dead-lettered 1",
		})
		w.Expect(w.flow.RetryJobs(ctx, client.JobFilter{}, "fixed", nil)).To(Equal(client.RetryCounts{Matched: 3, Retried: 3}))
		w.awaits(map[string]string{"repaired": "confirmed 2", "broken": "scheduled 2", "dead": "dead-lettered 1"})
		w.awaits(untouched)
		play(t, w.server.Config.Handler, step{"admin", "GET audit", 200, "3 jobs in bulk: by admin: fixed"})

		// The producer decides, because a job can change after a list or a read of its history.
		w.Expect(w.producer.RetryEach(ctx, []queue.JobRef{{MessageID: "|admin|failed-then-delayed", StoreSeq: 3}}, "")).To(BeZero())
		w.Expect(w.flow.Retry(ctx, everyJob, "")).To(Equal(1))
		w.awaits(map[string]string{"broken": "scheduled 3"})
		w.awaits(untouched)
	})
	t.Run("after a restart", func(t *testing.T) {
		w := newFailingWorld(t, q)
		w.Expect(w.flow.Jobs(t.Context(), client.JobFilter{State: "retrying"}, 0, 0)).To(
			HaveField("Items", HaveExactElements(HaveField("ID", "|admin|failed-then-delayed"), HaveField("ID", "|admin|broken"))))
		w.Expect(w.flow.Retry(t.Context(), everyJob, "")).To(Equal(1))
		w.awaits(untouched)
		w.Expect(w.flow.Job(t.Context(), "broken")).NotTo(HaveField("Phase", "scheduled"))
	})
}

func TestFiltersSelectFailingJobsInEveryAPI(t *testing.T) {
	w, ctx := newFailingWorld(t, nil), t.Context()
	w.work(w.handle)
	var rights grants
	rights.verbs.Store(&[]string{"cancel"})
	server := &jobservice.Server{Producer: func() *endpoint.Producer { return w.producer }, Access: jobservice.ByToken(&rights)}
	_, root := serveGRPC(t, server.Register)
	const member = "Workpulling-Batch:may Idempotency-Key:"
	w.add(t, "Workpulling-Delay:1h "+member+"reminder x", member+"member ff", member+"dead-member r", "Idempotency-Key:dead r",
		"Workpulling-Key:k Idempotency-Key:keyed f", "Idempotency-Key:a f", "Idempotency-Key:b f")
	w.awaits(map[string]string{
		"member": "scheduled 1", "keyed": "scheduled 1", "a": "scheduled 1", "b": "scheduled 1", "dead": "dead-lettered 1", "dead-member": "dead-lettered 1",
	})

	for _, state := range []string{"stored", "scheduled", "confirmed"} {
		w.Expect(w.flow.RetryJobs(ctx, client.JobFilter{State: state}, "", nil)).Error().To(MatchError(client.ErrInvalid))
	}
	one := client.RetryCounts{Matched: 1, Retried: 1}
	w.Expect(w.flow.RetryJobs(ctx, client.JobFilter{Batch: "may"}, "", nil)).To(Equal(one))
	w.Expect(w.flow.RetryJobs(ctx, client.JobFilter{Batch: "may", State: "dead-lettered"}, "", nil)).To(Equal(one))
	w.awaits(map[string]string{"member": "scheduled 2", "dead-member": "confirmed 2", "dead": "dead-lettered 1", "a": "scheduled 1"})

	w.Expect(w.flow.CancelJobs(ctx, client.JobFilter{State: "retrying", Batch: "may"}, "")).To(Equal(client.Cancellation{Cancelled: 1}))
	w.Expect(root.CancelJobs(ctx, workpulling.JobFilter{State: "retrying", Key: "k"}, "")).To(Equal(workpulling.BulkCancellation{Cancelled: 1}))
	play(t, w.server.Config.Handler, []step{
		{"admin", "POST jobs/cancel?state=retrying&limit=1", 200, `{"cancelled":1,"requested":0,"next":6}`},
		{"admin", "POST jobs/cancel?state=retrying&after=6", 200, `{"cancelled":1,"requested":0}`},
	}...)
	w.awaits(map[string]string{"reminder": "scheduled 0", "member": "cancelled 2", "keyed": "cancelled 1", "b": "cancelled 1"})
}

func TestTheAppRetriesItsOwnJobsByFilter(t *testing.T) {
	w := newFailingWorld(t, nil)
	w.work(w.handle)
	handler := w.server.Config.Handler
	submit := func(user, id, rest string) step {
		return step{user, "POST jobs Idempotency-Key:" + id + " " + rest, 201, ""}
	}
	play(t, handler, submit("shop", "first", "Workpulling-Type:send f"), submit("alice", "tenant", "Workpulling-Type:send f"),
		submit("shop", "second", "Workpulling-Type:send ff"), submit("shop", "other-task", "f"), submit("shop", "delayed", "Workpulling-Type:send fd"),
		submit("shop", "reminder", "Workpulling-Delay:1h Workpulling-Type:send x"), submit("shop", "dead", "r"), submit("alice", "dead", "r"))
	w.awaits(map[string]string{
		"first": "scheduled 1", "second": "scheduled 1", "other-task": "scheduled 1", "delayed": "scheduled 1", "|alice|tenant": "scheduled 1",
		"dead": "dead-lettered 1", "|alice|dead": "dead-lettered 1",
	})

	play(t, handler, []step{
		{"alice", "POST retries?state=retrying", 403, "browse"},
		{"tasks", "POST retries", 400, "the state must be"},
		{"tasks", "POST retries?state=scheduled", 400, "the state must be"},
		{"tasks", "POST retries?state=held", 400, "the state must be"},
		{"tasks", "POST retries?state=retrying&typ=send", 400, "typ"},
		{"tasks", "POST retries?state=retrying&type=send&limit=2", 200, `{"retried":1,"forbidden":1,"next":2}`},
		{"tasks", "POST retries?state=retrying&type=send&after=2", 200, `{"retried":2,"forbidden":0}`},
		{"tasks", "GET jobs?state=unfinished&id=reminder", 200, `"id":"reminder"`},
		{"tasks", "POST retries?state=failed", 200, `{"retried":1,"forbidden":1}`},
	}...)
	w.awaits(map[string]string{
		"first": "confirmed 2", "second": "scheduled 2", "delayed": "scheduled 2", "dead": "confirmed 2",
		"other-task": "scheduled 1", "reminder": "scheduled 0", "|alice|tenant": "scheduled 1", "|alice|dead": "dead-lettered 1",
	})

	play(t, handler, step{"admin", "POST retries?state=retrying&type=send", 200, `{"retried":2,"forbidden":0}`})
	w.awaits(map[string]string{"second": "confirmed 3", "|alice|tenant": "confirmed 2", "delayed": "scheduled 2"})
}

func TestGoRetriesEveryPageAndReportsForeignJobs(t *testing.T) {
	w, ctx := newFailingWorld(t, nil), t.Context()
	w.work(w.handle)
	var rights grants
	rights.verbs.Store(&[]string{"create", "get", "browse", "share"})
	server := &jobservice.Server{Producer: func() *endpoint.Producer { return w.producer }, Access: jobservice.ByToken(&rights)}
	_, app := serveGRPC(t, server.Register)
	submit := func(user, rest string) step { return step{user, "POST jobs Idempotency-Key:" + rest, 201, ""} }
	play(t, w.server.Config.Handler, submit("shop", "a r"), submit("alice", "tenant r"), submit("shop", "member Workpulling-Batch:may r"), submit("shop", "b r"))
	const dead = "dead-lettered 1"
	w.awaits(map[string]string{"a": dead, "|alice|tenant": dead, "member": dead, "b": dead})

	w.Expect(app.RetryJobs(ctx, workpulling.JobFilter{}, "")).Error().To(MatchError(workpulling.ErrInvalid))
	w.Expect(app.RetryJobs(ctx, workpulling.JobFilter{State: workpulling.StateDeadLettered, Batch: "may"}, "")).To(Equal(1))
	w.awaits(map[string]string{"member": "confirmed 2", "a": dead})

	retried, err := app.RetryJobs(ctx, workpulling.JobFilter{State: workpulling.StateDeadLettered, Limit: 1}, "")
	w.Expect(retried).To(Equal(2))
	w.Expect(err).To(And(MatchError(workpulling.ErrForbidden), MatchError(ContainSubstring("but not 1 from schedules or other accounts"))))
	w.awaits(map[string]string{"a": "confirmed 2", "b": "confirmed 2", "|alice|tenant": dead})
}

func TestASecondDecisionDoesNotWaitForTheRedrivenJob(t *testing.T) {
	w, ctx := newFailingWorld(t, nil), t.Context()
	w.work(w.handle)
	w.add(t, "Idempotency-Key:dead rd")
	w.awaits(map[string]string{"dead": "dead-lettered 1"})
	job := queue.JobRef{MessageID: "|admin|dead", StoreSeq: 1}
	w.Expect(w.producer.Redrive(ctx, job, "")).To(Succeed())
	w.awaits(map[string]string{"dead": "scheduled 2"})

	w.Expect(w.producer.Redrive(ctx, job, "")).To(MatchError(endpoint.ErrNotFound))
	w.Expect(w.producer.Drop(ctx, job, "")).To(MatchError(endpoint.ErrNotFound))
	w.awaits(map[string]string{"dead": "scheduled 2"})
}
