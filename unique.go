package workpulling

import (
	"context"
	"fmt"

	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/tracing"
)

var errUniqueNeedsSubmit = fmt.Errorf("%w: only Submit takes a job with the option Unique or UniqueName", protocol.ErrInvalid)

// submitUnique uses a call of its own, because the stream stores every job without merging.
func (s *submitter) submitUnique(ctx context.Context, job Job) (Receipt, error) {
	if name := job.Options.UniqueName; name != "" {
		if job.Transactional && s.remote {
			return Receipt{}, fmt.Errorf("%w: the task is Transactional, so a call with a UniqueName needs InTx; "+
				"a direct one could overtake the call of an earlier transaction", ErrInvalid)
		}
		if err := protocol.CheckID("UniqueName", name); err != nil {
			return Receipt{}, translated(err)
		}
	}
	wire := protocol.Job{MessageID: job.ID, Headers: job.Options.addTo(job.Headers), Payload: job.Payload}
	if err := wire.Validate(protocol.MaxPayloadBytes); err != nil {
		return Receipt{}, translated(err)
	}
	var span tracing.Submission
	if s.tracer != nil {
		wire, span = s.tracer.Submit(ctx, wire)
	}
	response, err := s.unique.SubmitUniqueJob(ctx, &pb.SubmitUniqueJobRequest{MessageId: wire.MessageID, Headers: wire.Headers, Payload: wire.Payload})
	if err != nil {
		if s.tracer != nil {
			span.Refused(refusalCode(err))
		}
		return Receipt{}, callError(ctx, err)
	}
	stored := protocol.Stored{MessageID: response.GetMessageId(), StoreSeq: response.GetSequence(), Verdict: protocol.StoreVerdict(response.GetVerdict())}
	if s.tracer != nil {
		span.Stored(stored)
	}
	return Receipt{ID: stored.MessageID, Sequence: stored.StoreSeq, Verdict: verdicts[stored.Verdict]}, nil
}
