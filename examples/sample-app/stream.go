package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

// reopenAfter is how long the app waits before it opens a new stream.
const reopenAfter = 500 * time.Millisecond

// maxFrameBytes is the largest frame that the app takes: a job and what is around it.
const maxFrameBytes = 32 << 20

// take works over one stream after another until ctx ends.
func (w *worker) take(ctx context.Context, socket string) error {
	conn, err := grpc.NewClient("unix:"+socket, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(maxFrameBytes), grpc.MaxCallSendMsgSize(maxFrameBytes)))
	if err != nil {
		return fmt.Errorf("preparing a connection to %s: %w", socket, err)
	}
	defer conn.Close()
	for {
		err := w.session(ctx, appv1.NewWorkerClient(conn))
		if ctx.Err() != nil {
			return nil
		}
		slog.Warn("the stream to the sidecar ended", "error", err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(reopenAfter):
		}
	}
}

// session works over one stream. It returns when the stream has ended and nothing that came by it runs any more, so each hello can say that
// what earlier streams brought has ended. When ctx ends the app leaves: it finishes what it has and takes nothing new.
func (w *worker) session(ctx context.Context, client appv1.WorkerClient) error {
	lifetime, end := context.WithCancel(context.WithoutCancel(ctx))
	defer end()
	stream, err := client.Work(lifetime)
	if err != nil {
		return fmt.Errorf("opening a stream: %w", err)
	}
	if err := stream.Send(&appv1.AppFrame{Hello: &appv1.Hello{Version: 1, App: "sample", Capabilities: []string{"cancel"}}, EarlierEnded: true}); err != nil {
		return fmt.Errorf("saying hello: %w", err)
	}
	outcomes, reports := make(chan *appv1.Outcome), make(chan *appv1.Report)
	var jobs sync.Map // *streamJob by delivery id
	var running, sending sync.WaitGroup
	sending.Go(func() { send(ctx, lifetime, stream, outcomes, reports) })
	defer sending.Wait()
	defer end()
	defer running.Wait()
	for {
		frame, err := stream.Recv()
		if err != nil {
			end() // nobody waits for outcomes any more
			if errors.Is(err, io.EOF) {
				return nil
			}
			return fmt.Errorf("receiving jobs: %w", err)
		}
		if welcome := frame.GetWelcome(); welcome != nil {
			slog.Info("the sidecar said welcome", "pool", welcome.GetPool(), "concurrency", welcome.GetConcurrency())
		}
		for _, delivery := range frame.GetDeliveries() {
			cancelled, cancel := context.WithCancel(lifetime)
			job := &streamJob{id: delivery.GetId(), cancel: cancel, reports: reports, replies: make(chan *appv1.CheckpointReply, 1), ended: lifetime.Done()}
			jobs.Store(job.id, job)
			running.Go(func() {
				defer cancel()
				defer jobs.Delete(job.id)
				a := attempt{cancelled: cancelled.Done(), checkpoint: delivery.GetCheckpoint(), save: job.save}
				select {
				case outcomes <- w.answer(context.WithoutCancel(ctx), delivery, a):
				case <-lifetime.Done():
				}
			})
		}
		for _, cancellation := range frame.GetCancellations() {
			if job, ok := jobs.Load(cancellation.GetDeliveryId()); ok {
				job.(*streamJob).cancel()
			}
		}
		for _, reply := range frame.GetCheckpointReplies() {
			if job, ok := jobs.Load(reply.GetDeliveryId()); ok {
				job.(*streamJob).replies <- reply
			}
		}
	}
}

// streamJob connects a running job with its stream.
type streamJob struct {
	id      uint64
	cancel  func()
	reports chan<- *appv1.Report
	replies chan *appv1.CheckpointReply
	ended   <-chan struct{} // the stream
}

func (j *streamJob) save(percent float64, message string, extend time.Duration, checkpoint []byte) error {
	select {
	case <-j.ended:
		return errFenced
	case j.reports <- &appv1.Report{
		DeliveryId: j.id, Progress: &appv1.Progress{Percent: percent, Message: message},
		ExtendTimeoutMilliseconds: extend.Milliseconds(), Checkpoint: checkpoint,
	}:
	}
	select {
	case <-j.ended:
		return errFenced
	case reply := <-j.replies:
		switch reply.GetCode() {
		case "":
			return nil
		case "fenced":
			return errFenced
		}
		return errors.New(reply.GetText())
	}
}

// send sends reports and outcomes, as many in a frame as there are, and once that the app leaves.
func send(ctx, lifetime context.Context, stream appv1.Worker_WorkClient, outcomes <-chan *appv1.Outcome, reports <-chan *appv1.Report) {
	leave := ctx.Done()
	for {
		frame := &appv1.AppFrame{}
		select {
		case outcome := <-outcomes:
			frame.Outcomes = append(frame.Outcomes, outcome)
		case report := <-reports:
			frame.Reports = append(frame.Reports, report)
		case <-leave:
			frame.Leaving, leave = true, nil
		case <-lifetime.Done():
			return
		}
		for more := true; more; {
			select {
			case outcome := <-outcomes:
				frame.Outcomes = append(frame.Outcomes, outcome)
			default:
				more = false
			}
		}
		if stream.Send(frame) != nil {
			return // the receiver is told why
		}
	}
}

// answer does one job.
func (w *worker) answer(ctx context.Context, d *appv1.Delivery, a attempt) *appv1.Outcome {
	run := Execution{ID: rand.Text(), MessageID: d.GetMessageId(), Worker: w.name, Attempt: int(d.GetAttempt())}
	for _, header := range d.GetHeaders() {
		switch header.GetKey() {
		case "ce-id":
			run.EventID = header.GetValue()
		case "ce-source":
			run.Source = header.GetValue()
		}
	}
	outcome := &appv1.Outcome{DeliveryId: d.GetId(), Result: appv1.Result_RESULT_CONFIRMED}
	switch result, err := w.execute(ctx, run, d.GetPayload(), a); {
	case errors.Is(err, errNotText):
		outcome.Result, outcome.Reason = appv1.Result_RESULT_REJECT, err.Error()
	case errors.Is(err, errStoreUnavailable):
		slog.Warn("the store does not answer; the job will come back", "message", run.MessageID, "error", err)
		outcome.Result, outcome.Reason = appv1.Result_RESULT_DELAY, "the store does not answer"
		outcome.RetryAfterMilliseconds = time.Second.Milliseconds()
	case err != nil:
		outcome.Result, outcome.Reason = appv1.Result_RESULT_NACK, err.Error()
	case result != nil:
		outcome.Output, outcome.OutputContentType = result, "application/json"
	}
	return outcome
}
