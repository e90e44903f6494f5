package goapi_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/workpulling/workpulling"
)

func jobWithHeaders() workpulling.Job {
	return workpulling.Job{ID: "a", Headers: map[string]string{"tenant": "shop"}, Payload: []byte("payload")}
}

func overwrite(j workpulling.Job) {
	clear(j.Payload)
	clear(j.Headers)
}

// Each call returns before Run, so the job is stored only after its caller has overwritten it.
func TestCallerOwnsAJobOnceItsSubmissionReturns(t *testing.T) {
	for name, submit := range map[string]func(context.Context, submitter, workpulling.Job){
		"Submit":      func(ctx context.Context, to submitter, j workpulling.Job) { _, _ = to.Submit(ctx, j) },
		"SubmitAsync": func(ctx context.Context, to submitter, j workpulling.Job) { _, _ = to.SubmitAsync(ctx, j) },
		"SubmitBatch": func(ctx context.Context, to submitter, j workpulling.Job) { to.SubmitBatch(ctx, j) },
	} {
		check := func(t *testing.T, to submitter, p *workpulling.Producer) {
			ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			defer cancel()
			j := jobWithHeaders()
			submit(ctx, to, j)
			overwrite(j)
			start(t, to)
			submitOne(t, to, jobWithHeaders()) // returns after the first is stored
			stored, err := p.ReadJob(t.Context(), "a")
			wantError(t, err, nil)
			equal(t, "job", stored, jobWithHeaders())
		}
		inBubble(t, "Producer."+name, func(t *testing.T) {
			p, err := workpulling.NewProducer(quick(workpulling.Memory()))
			wantError(t, err, nil)
			check(t, p, p)
		})
		t.Run("Client."+name, func(t *testing.T) {
			l := listen(t, workpulling.ProducerOptions{})
			check(t, l.dial(t, workpulling.ClientOptions{}), l.Producer)
		})
	}
}

func TestHandlersAndLookUpsOwnTheirBuffers(t *testing.T) {
	for name, q := range map[string]workpulling.Queue{"Memory": workpulling.Memory(), "Local": workpulling.Local(t.TempDir())} {
		t.Run(name, func(t *testing.T) {
			p, _ := runProducer(t, workpulling.ProducerOptions{Queue: q, BackoffMax: time.Millisecond, Results: workpulling.ResultOptions{Retention: time.Hour}})
			j := jobWithHeaders()
			receipt := submitOne(t, p, j)
			overwrite(j)
			read, err := p.ReadJob(t.Context(), "a")
			wantError(t, err, nil)
			overwrite(read)
			newWorker(t, func(ctx context.Context, d workpulling.Delivery) error {
				equal(t, "job", d.Job, jobWithHeaders())
				buffer := []byte("answer")
				workpulling.SetResult(ctx, "text/plain", buffer)
				if d.Attempt == 1 {
					equal(t, "saving", workpulling.SaveCheckpoint(ctx, buffer), nil)
				} else {
					equal(t, "checkpoint", string(d.Checkpoint), "answer")
				}
				status, _ := p.Lookup(ctx, "a")
				for _, earlier := range status.History {
					equal(t, "earlier answer", string(earlier.Output.Body), "answer")
					clear(earlier.Output.Body)
				}
				overwrite(d.Job)
				clear(d.Checkpoint)
				clear(buffer)
				if d.Attempt < 4 {
					return errors.New("again")
				}
				return nil
			}, workpulling.WorkerOptions{Flows: flowsOf(p)})
			awaitConfirmed(t, p, receipt)
			for range 2 {
				output, err := p.Result(t.Context(), "a")
				wantError(t, err, nil)
				equal(t, "result", string(output.Body), "answer")
				clear(output.Body)
			}
		})
	}
}

// The payload of a remote worker is not copied, so no later frame may reuse its memory.
func TestRemoteHandlerOwnsItsPayload(t *testing.T) {
	l := listen(t, workpulling.ProducerOptions{BackoffMax: time.Millisecond})
	payloads := make(chan []byte, 3)
	newWorker(t, func(_ context.Context, d workpulling.Delivery) error {
		d.Payload[d.Attempt] = '-'
		payloads <- d.Payload
		if d.Attempt < 3 {
			return errors.New("again")
		}
		return nil
	}, workpulling.WorkerOptions{Flows: []workpulling.Flow{l.flow}, Identity: l.identity})
	awaitConfirmed(t, l.Producer, submitOne(t, l.Producer, jobWithHeaders()))
	for _, want := range []string{"p-yload", "pa-load", "pay-oad"} {
		equal(t, "payload", string(<-payloads), want)
	}
}
