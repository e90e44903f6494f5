package source

import (
	"context"
	"errors"
	"fmt"

	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

const (
	// maxCalls bounds the calls that are under way.
	maxCalls = 32
	// maxPostponements is how often a replacement waits for refusalPause before it is set aside.
	maxPostponements = 30
)

// call starts what the stream cannot do: a cancellation, a replacement, the merge of a unique job, or the
// check of a repeat.
func (s *session) call(ctx context.Context, e *entry) {
	if e.needsCheck {
		s.check(ctx, e)
		return
	}
	client, action, job := s.client, e.message.Action, e.job
	s.calls.Go(func() error {
		err := withTimeout(ctx, func(ctx context.Context) error { return carryOut(ctx, client, action, job) })
		if err != nil {
			s.Log.V(1).Info("A call of the producer has failed", "action", action, "cause", err.Error())
		}
		s.post(ctx, func() { s.window.called(e, err) })
		return nil
	})
}

func carryOut(ctx context.Context, client jobs.Client, action Action, job protocol.Job) (err error) {
	switch action {
	case Cancel:
		_, err = client.CancelJob(ctx, &pb.CancelJobRequest{MessageId: job.MessageID, Reason: string(job.Payload), OnlyOwn: true})
	case Replace:
		_, err = client.ReplaceJob(ctx, &pb.ReplaceJobRequest{MessageId: job.MessageID, Headers: job.Headers, Payload: job.Payload, OnlyOwn: true})
	default:
		_, err = client.SubmitUniqueJob(ctx, &pb.SubmitUniqueJobRequest{MessageId: job.MessageID, Headers: job.Headers, Payload: job.Payload})
	}
	return err
}

// called takes the answer to a call.
func (w *window) called(e *entry, err error) {
	e.calling = false
	w.calling--
	var problem jobs.Problem
	if refusal, ok := errors.AsType[*jobs.Error](err); ok {
		problem = refusal.Problem
	}
	action := e.message.Action
	isInvalid := errors.Is(err, protocol.ErrInvalid) || errors.Is(err, errors.ErrUnsupported)
	switch {
	case err == nil:
		e.stored = true
	case action == Cancel && isInvalid: // a later try could cancel a later job
		e.keepForAPerson(fmt.Sprintf("the job %.200q was not cancelled: %v; delete the row", e.message.AppKey, err))
	case action == Replace && problem == jobs.Mismatch:
		e.keepForAPerson(fmt.Sprintf("the job %.200q was not replaced, because it has started; %s", e.message.AppKey, newIDRemedy))
	case action == Replace && problem == jobs.NotFinished && e.postponements < maxPostponements:
		e.postponed = true
		e.postponements++
	case action == Replace && problem == jobs.NotFinished:
		e.invalid = fmt.Sprintf("the job %.200q was not replaced: %v", e.message.AppKey, err)
	case problem == jobs.Mismatch:
		e.avoidConflict()
	case isInvalid:
		e.invalid = err.Error()
	default:
		w.paused = true
	}
}

// check asks whether a row repeats a job that is being cancelled, which the stream answers like any repeat.
func (s *session) check(ctx context.Context, e *entry) {
	client, request := s.client, &pb.CompareJobRequest{MessageId: e.job.MessageID, Headers: e.job.Headers, Payload: e.job.Payload}
	s.calls.Go(func() error {
		var response *pb.CompareJobResponse
		err := withTimeout(ctx, func(ctx context.Context) (err error) {
			response, err = client.CompareJob(ctx, request)
			return err
		})
		s.post(ctx, func() { s.window.checked(e, response.GetAbandoned(), err) })
		return nil
	})
}

// checked takes the answer to a check.
func (w *window) checked(e *entry, abandoned bool, err error) {
	e.calling = false
	w.calling--
	// The job was replaced meanwhile, or a producer of 0.8 takes no hashed id.
	isFinal := errors.As(err, new(*jobs.Error)) || errors.Is(err, protocol.ErrInvalid)
	switch {
	case !e.needsCheck: // a new session submits the job again
	case err != nil && !isFinal:
		w.paused = true
	case abandoned:
		e.needsCheck = false
		w.abandon(e)
	default:
		e.needsCheck, e.stored = false, true
	}
}
