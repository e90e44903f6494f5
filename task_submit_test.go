package workpulling

import (
	"context"
	"testing"
	"time"
)

// repeatBed has a job in each state, whose ID is the state's name. All have their ID as input.
type repeatBed struct {
	*Producer
	task Task[string, string]
}

func newRepeatBed(t *testing.T) repeatBed {
	ctx := t.Context()
	running := make(chan struct{})
	b := repeatBed{Producer: newTestProducer(t)}
	b.task = NewTask("remind", func(ctx context.Context, state string) (string, error) {
		switch state {
		case "dead":
			return "", Reject(nil)
		case "running":
			close(running)
			<-t.Context().Done()
		}
		return state, nil
	})
	submit := func(state string, options JobOptions) Handle[string] {
		handle, err := b.task.WithID(state).Submit(ctx, b, state, options)
		wantError(t, err, nil)
		return handle
	}
	workerContext, stopWorker := context.WithCancel(ctx)
	defer stopWorker() // it drains, and so takes no further job
	background(t, func(context.Context) error {
		return RunWorker(workerContext, Tasks(b.task), WorkerOptions{Flows: []Flow{{Producer: b.Producer}}})
	})
	_, err := submit("dead", JobOptions{}).Result(ctx)
	contains(t, err.Error(), "dead letter")
	_, err = submit("succeeded", JobOptions{}).Result(ctx)
	wantError(t, err, nil)
	_, err = b.Cancel(ctx, submit("cancelled", JobOptions{Delay: time.Hour}).ID, "")
	wantError(t, err, nil)
	submit("running", JobOptions{})
	<-running
	return b
}

func TestATasksCallLeadsToARunOrFails(t *testing.T) {
	b := newRepeatBed(t)
	for _, c := range []struct {
		state           string
		submit, replace error
	}{
		{"succeeded", nil, ErrConflict},
		{"running", nil, ErrConflict},
		{"cancelled", ErrConflict, nil},
		{"dead", ErrConflict, nil},
	} {
		t.Run(c.state, func(t *testing.T) {
			task := b.task.WithID(c.state)
			_, err := task.Submit(t.Context(), b, c.state)
			wantError(t, err, c.submit)

			repeat := func(ctx context.Context, _ Delivery) error {
				_, err := task.Submit(ctx, b, c.state)
				if err == nil && c.replace != nil {
					_, err = task.Replace(ctx, b, c.state)
				}
				return err
			}
			equal(t, RunJob(t.Context(), repeat, Delivery{}).Outcome, "nacked")
			equal(t, RunJob(t.Context(), repeat, Delivery{Attempt: 2}).Outcome, "confirmed")
			equal(t, RunJob(t.Context(), repeat, Delivery{Redelivered: true}).Outcome, "confirmed")

			_, err = task.Replace(t.Context(), b, c.state)
			wantError(t, err, c.replace)
		})
	}
}

func TestReplacingAnEqualJobThatWaitsIsNoError(t *testing.T) {
	p := newTestProducer(t)
	task := NewTask[int, int]("remind", nil)
	for range 2 {
		_, err := task.WithID("a").Replace(t.Context(), p, 1)
		wantError(t, err, nil)
	}
	_, err := task.Replace(t.Context(), p, 1)
	wantError(t, err, ErrInvalid)
}

// fixedReceipt is a Submitter that answers every job alike.
type fixedReceipt struct {
	Submitter
	receipt Receipt
}

func (f fixedReceipt) Submit(context.Context, Job) (Receipt, error) { return f.receipt, nil }

func TestAResendThatFindsItsOwnDeadLetterIsNoError(t *testing.T) {
	to := fixedReceipt{receipt: Receipt{Verdict: AlreadyDeadLettered, resent: true}}
	_, err := NewTask[int, int]("remind", nil).WithID("a").Submit(t.Context(), to, 1)
	wantError(t, err, nil)
}

func TestATaskThatWaitsForItsOwnFlowIsRejected(t *testing.T) {
	b := newRepeatBed(t)
	for _, c := range []struct {
		name, flow, child string
		allow             bool
		outcome, reason   string
	}{
		{"an unfinished job", "shop", "running", false, "rejected", "Task.Batch"},
		{"a finished job", "shop", "succeeded", false, "confirmed", ""},
		{"another flow", "other", "running", false, "nacked", "deadline"},
		{"the option", "shop", "running", true, "nacked", "deadline"},
	} {
		t.Run(c.name, func(t *testing.T) {
			b.allowWaitInJob = c.allow
			parent := NewTask("parent", func(ctx context.Context, _ int) (string, error) {
				if c.outcome == "nacked" {
					var stop context.CancelFunc
					ctx, stop = context.WithTimeout(ctx, 10*time.Millisecond)
					defer stop()
				}
				return Handle[string]{ID: c.child, Client: b}.Result(ctx)
			})
			job, _ := parent.Job(1)
			run := RunJob(t.Context(), Tasks(parent), Delivery{Job: job, Flow: c.flow})
			equal(t, run.Outcome, c.outcome)
			contains(t, run.Reason, c.reason)
		})
	}
}

func TestATaskThatWaitsForARowOfItsOwnOutboxIsRejected(t *testing.T) {
	outbox := Outbox{Flow: "shop", Client: &Client{jobClient: newRepeatBed(t).jobClient}}
	parent := NewTask("parent", func(ctx context.Context, _ int) (string, error) {
		return Handle[string]{ID: "unread", Client: InTx(outbox, new(statements).Exec)}.Result(ctx)
	})
	job, _ := parent.Job(1)
	equal(t, RunJob(t.Context(), Tasks(parent), Delivery{Job: job, Flow: "shop"}).Outcome, "rejected")
}
