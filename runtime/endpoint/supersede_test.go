package endpoint_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/memory"
)

func (f *limitedFlow) states(ids ...string) (states []string) {
	<-time.After(time.Second)
	for _, id := range ids {
		job, _ := f.producer.Lookup(f.t.Context(), id)
		states = append(states, job.Status)
	}
	return states
}

func namedCall(id, task string, headers ...string) endpoint.Submission {
	return taskJob(id, task, "{}", append(headers, protocol.HeaderUnique, "name=n")...)
}

func TestACallSupersedesWhatCouldWriteAfterIt(t *testing.T) {
	const cancelled, dead, stored = queue.StatusCancelled, queue.StatusDeadLettered, queue.StatusStored
	older := queue.JobRef{MessageID: "older", StoreSeq: 1}
	for name, c := range map[string]struct {
		call func(*limitedFlow)
		want []string // of the older job, and of its failure job
	}{
		"nothing":         {func(*limitedFlow) {}, []string{dead, stored}},
		"a newer call":    {func(f *limitedFlow) { f.store(namedCall("newer", "load", protocol.HeaderDelay, "1h")) }, []string{cancelled, cancelled}},
		"another key":     {func(f *limitedFlow) { f.store(namedCall("newer", "load", protocol.HeaderKey, "k")) }, []string{dead, stored}},
		"a redrive":       {func(f *limitedFlow) { _ = f.producer.Redrive(f.t.Context(), older, "") }, []string{dead, cancelled}},
		"a drop, no call": {func(f *limitedFlow) { _ = f.producer.Drop(f.t.Context(), older, "") }, []string{queue.StatusDropped, stored}},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f := newLimitedFlow(t, func(*delivery.ControllerConfig) {})
				f.producer.SuspendTasks([]string{"undo"})
				f.work("worker", loadTask)
				f.store(namedCall("older", "load"))
				f.want("before", f.states("older", "||failure|1.1"), []string{dead, stored})
				c.call(f)
				f.want("afterwards", f.states("older", "||failure|1.1"), c.want)
				letters, err := f.producer.ListDeadLetters(t.Context(), 0, 10)
				f.want("the count of dead letters", []any{f.stats(t).DeadLetters, err}, []any{int64(len(letters)), nil})
			})
		})
	}
}

// legacyQueue reports its dead letters, and some jobs, as an earlier format has stored them.
type legacyQueue struct {
	*memory.Queue
	ids []string
}

func (q legacyQueue) Load(ctx context.Context, owner string, visit func(queue.Row) error) (queue.State, queue.Epoch, error) {
	state, epoch, err := q.Queue.Load(ctx, owner, func(row queue.Row) error {
		row.LegacyName = slices.Contains(q.ids, row.MessageID)
		return visit(row)
	})
	for i := range state.DeadKeys {
		state.DeadKeys[i].Legacy = true
	}
	return state, epoch, err
}

func TestALoadSupersedesNoDeadLetterOfAnEarlierFormat(t *testing.T) {
	for name, c := range map[string]struct {
		legacy []string
		want   string
	}{
		"the newer job is from before the upgrade": {[]string{"newer"}, queue.StatusDeadLettered},
		"the producer has crashed after the call":  {nil, queue.StatusCancelled},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				f := newLimitedFlow(t, func(*delivery.ControllerConfig) {})
				f.stop()
				_, epoch, err := f.queue.Load(t.Context(), "0.8", func(queue.Row) error { return nil })
				f.want("loading", err, nil)
				b := queue.Batch{DeadLetters: []queue.DeadLetterRequest{{MessageID: "older", StoreSeq: 1}}}
				for _, id := range []string{"older", "newer"} {
					b.Stores = append(b.Stores, queue.StoreRequest{Job: namedCall(id, "index").Job, Schedule: &protocol.Schedule{Unique: 7}})
				}
				_, err = f.queue.Apply(t.Context(), epoch, b)
				f.want("storing", err, nil)
				f.options.Queue = legacyQueue{f.queue.Queue, c.legacy}
				f.restart()
				f.work("worker")
				<-time.After(20 * time.Second)
				f.want("the jobs", f.states("older", "newer"), []string{c.want, queue.StatusConfirmed})
			})
		})
	}
}

func TestALateSuccessCancelsTheFailureJob(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newLimitedFlow(t, func(c *delivery.ControllerConfig) { c.MaxAttempts = 1 })
		f.producer.SuspendTasks([]string{"undo"})
		f.work("worker", loadTask)
		timeout := delivery.DefaultConsumerConfig().HandlerTimeout
		f.store(taskJob("slow", "load", "{}", "late", "success", "takes", (timeout + 90*time.Second).String()))
		<-time.After(timeout + 80*time.Second)
		f.want("before", f.states("slow", "||failure|1.1"), []string{queue.StatusDeadLettered, queue.StatusStored})
		<-time.After(20 * time.Second)
		f.want("afterwards", f.states("slow", "||failure|1.1"), []string{queue.StatusConfirmed, queue.StatusCancelled})
	})
}

func TestAFailureJobThatDiesAfterADropIsDroppedToo(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newLimitedFlow(t, func(*delivery.ControllerConfig) {})
		leave := f.work("first", protocol.Task{Name: "mail", OnFailure: "load"})
		leave()
		f.store(taskJob("bad", "mail", "{}", protocol.HeaderExpires, "1s"))
		<-time.After(5 * time.Second)
		f.want("the drop", f.producer.Drop(t.Context(), queue.JobRef{MessageID: "bad", StoreSeq: 1}, ""), nil)
		f.work("second")
		f.want("the failure job", []any{f.states("||failure|1.1"), len(f.ran("load"))}, []any{[]string{queue.StatusDropped}, 1})
	})
}

func TestAFullQueueKeepsADeadLetterUntilItsFailureJobIsStored(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		f := newLimitedFlow(t, func(*delivery.ControllerConfig) {})
		f.store(taskJob("dropped", "load", "{}"), taskJob("kept", "load", "{}"))
		f.queue.full.Store(true)
		f.work("worker", loadTask)
		<-time.After(5 * time.Second)
		f.want("owed", f.stats(t).OwedFailureJobs, 2)
		drop := func() error { return f.producer.Drop(t.Context(), queue.JobRef{MessageID: "dropped", StoreSeq: 1}, "") }
		f.want("a drop is refused", errors.Is(drop(), endpoint.ErrFailureJobOwed), true)
		f.queue.full.Store(false)
		f.want("a drop with room", drop(), nil)
		<-time.After(30 * time.Second)
		f.want("owed and run when there is room", []int{f.stats(t).OwedFailureJobs, len(f.ran("undo"))}, []int{0, 2})
	})
}
