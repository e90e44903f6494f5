package source

import (
	"context"
	"errors"

	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// maxUniqueCalls bounds the unique jobs that are under way.
const maxUniqueCalls = 32

// submitUnique starts the call that stores a unique job, or merges it into the one that waits.
func (s *session) submitUnique(ctx context.Context, e *entry) {
	client, request := s.client, &pb.SubmitUniqueJobRequest{MessageId: e.job.MessageID, Headers: e.job.Headers, Payload: e.job.Payload}
	s.calls.Go(func() error {
		err := withTimeout(ctx, func(ctx context.Context) error {
			_, err := client.SubmitUniqueJob(ctx, request)
			return err
		})
		if err != nil {
			s.Log.V(1).Info("A unique job was not stored", "cause", err.Error())
		}
		s.post(ctx, func() { s.window.called(e, err) })
		return nil
	})
}

// called takes the answer to a unique job.
func (w *window) called(e *entry, err error) {
	e.calling = false
	w.calling--
	refusal, refused := errors.AsType[*jobs.Error](err)
	switch {
	case err == nil:
		e.stored = true
	case refused && refusal.Problem == jobs.Mismatch:
		e.avoidConflict()
	case errors.Is(err, protocol.ErrInvalid), errors.Is(err, errors.ErrUnsupported):
		e.invalid = err.Error()
	default:
		w.paused = true
	}
}
