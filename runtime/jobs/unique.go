package jobs

import (
	"context"
	"crypto/sha256"
	"fmt"
	"maps"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
)

// canUnique is the capability of a producer that merges unique jobs.
const canUnique = "unique"

// SubmitUniqueJob implements pb.UniqueJobsServer.
func (s *Server) SubmitUniqueJob(ctx context.Context, r *pb.SubmitUniqueJobRequest) (*pb.SubmitUniqueJobResponse, error) {
	service, err := s.admit(ctx, ToSubmitUnique)
	if err != nil {
		return nil, err
	}
	job := protocol.Job{MessageID: r.GetMessageId(), Headers: r.GetHeaders(), Payload: r.GetPayload()}
	entries := []Entry{{Job: job, Err: job.Validate(0)}}
	service.Submit(ctx, Request{Unique: true, MustAcknowledge: true}, entries)
	e := &entries[0]
	e.Acknowledge()
	return &pb.SubmitUniqueJobResponse{MessageId: e.Job.MessageID, Sequence: e.Stored.StoreSeq, Verdict: pb.StoreVerdict(e.Stored.Verdict)}, refusalOf(e.Err)
}

// submitUnique stores a job, unless an equal one of the caller waits that no worker has received. The
// entry then takes that job's id, and the verdict of a repeat.
func (s Service) submitUnique(ctx context.Context, r Request, e *Entry) {
	if e.Err != nil {
		return
	}
	content, err := uniqueContent(r.Owner, e.Job)
	if err != nil {
		e.Err = err
		return
	}
	merged, err := s.Producer.MergeOrStore(ctx, content, func() queue.JobRef {
		s.store(ctx, &r, []*Entry{e})
		if e.Err != nil || e.Stored.Verdict != protocol.StoredNew { // the job of a repeat may have another owner or delay
			return queue.JobRef{}
		}
		return queue.JobRef{MessageID: e.Stored.MessageID, StoreSeq: e.Stored.StoreSeq}
	})
	if err != nil {
		e.Err = err
	} else if merged.StoreSeq != 0 {
		e.Job.MessageID = merged.MessageID
		s.applyVerdict(ctx, &r, e, protocol.Stored{MessageID: merged.MessageID, StoreSeq: merged.StoreSeq, Verdict: protocol.AlreadyStored})
	}
}

// uniqueContent hashes what makes two unique jobs equal: the owner, the delay, and the digest without
// the event's id.
func uniqueContent(owner string, job protocol.Job) (queue.Digest, error) {
	var delay string
	for name, value := range job.Headers {
		switch option := protocol.OptionOf(name); option {
		case protocol.HeaderDelay:
			delay = value
		case protocol.HeaderNotBefore, protocol.HeaderExpires:
			return queue.Digest{}, fmt.Errorf("%w: a unique job can have a delay, but not the option %s", protocol.ErrInvalid, option)
		}
	}
	job.Headers = maps.Clone(job.Headers)
	delete(job.Headers, protocol.HeaderCloudEvent+"id")
	return sha256.Sum256(fmt.Appendf(nil, "%q %q %x", owner, delay, endpoint.Digest(job))), nil
}
