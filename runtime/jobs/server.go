package jobs

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/go-logr/logr"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Server implements the gRPC services for jobs, dead letters and batches. Serve it with
// Register, which translates its errors.
type Server struct {
	pb.UnimplementedJobsServer
	pb.UnimplementedDeadLettersServer
	pb.UnimplementedReplacementsServer
	pb.UnimplementedErasuresServer
	pb.UnimplementedUniqueJobsServer
	pb.UnimplementedBatchesServer
	pb.UnimplementedFanOutsServer
	// Producer returns nil while this process stands by.
	Producer func() *endpoint.Producer
	// Active returns the producer that a standby relays to. Its Address is empty if none is known.
	Active func() transport.Peer
	Access Identify
	Log    logr.Logger
	// InProcess says that the caller is the program that embeds the producer. Its jobs have no submitter.
	InProcess bool
	// Bound, if set, runs each call that arrives over gRPC, or refuses it with a gRPC status.
	Bound func(ctx context.Context, call func() (any, error)) (any, error)
	// AdmitWait, if set, decides whether a call that arrives over gRPC may wait for its job.
	AdmitWait func() (release func(), ok bool)

	relayed connections
}

// admit returns the Service for a caller that has one of the rights.
func (s *Server) admit(ctx context.Context, rights Rights) (Service, error) {
	producer := s.Producer()
	if producer == nil {
		return Service{}, endpoint.ErrUnavailable
	}
	caller, err := rights.Admit(ctx, s.Access)
	return Service{Producer: producer, Caller: caller, Log: s.Log}, err
}

// admitChosenID refuses an id of another owner, unless the caller is the producer's own program.
func (s *Server) admitChosenID(service Service, job protocol.Job) error {
	if s.InProcess {
		return nil
	}
	return endpoint.AdmitChosenID(service.Caller.Submitter, job)
}

// GetCapabilities implements pb.JobsServer.
func (s *Server) GetCapabilities(ctx context.Context, _ *pb.GetCapabilitiesRequest) (*pb.GetCapabilitiesResponse, error) {
	service, err := s.admit(ctx, ToGetCapabilities)
	if err != nil {
		return nil, err
	}
	names, err := service.Capabilities(ctx)
	return &pb.GetCapabilitiesResponse{Capabilities: names}, err
}

// GetJob implements pb.JobsServer.
func (s *Server) GetJob(ctx context.Context, r *pb.GetJobRequest) (*pb.JobStatus, error) {
	service, err := s.admit(ctx, ToLookUp)
	if err != nil {
		return nil, err
	}
	job, err := service.LookUp(ctx, 0, r.GetMessageId())
	status := statusOf(SummaryOf(job.JobDetails))
	status.RunningSince = timestamp(job.RunningSince)
	status.CheckpointBytes = int64(job.CheckpointBytes)
	if reported := job.Reported; !reported.At.IsZero() {
		status.Progress = &pb.ReportedProgress{Percent: reported.Percent, Message: reported.Message, At: timestamp(reported.At)}
	}
	for i, a := range job.History {
		status.History = append(status.History, &pb.FinishedAttempt{
			Number: int32(a.Number), StartedAt: timestamp(a.StartedAt), Duration: durationpb.New(a.Duration),
			Worker: a.Worker, Outcome: a.Outcome.String(), Reason: a.Reason, Output: outputOf(a.Output),
		})
		if log := job.Logs[i]; log != nil {
			status.History[i].Log = &pb.AttemptLog{Text: log.Text, Size: log.Size, Cut: log.Cut, NotKept: log.NotKept}
		}
	}
	return status, err
}

// ListJobs implements pb.JobsServer.
func (s *Server) ListJobs(ctx context.Context, r *pb.ListJobsRequest) (*pb.ListJobsResponse, error) {
	service, err := s.admit(ctx, ToList)
	if err != nil {
		return nil, err
	}
	page, err := service.Jobs(ctx, queryOf(r.GetFilter()))
	return pageOf(page), err
}

// ListKeys implements pb.JobsServer.
func (s *Server) ListKeys(ctx context.Context, r *pb.ListKeysRequest) (*pb.ListKeysResponse, error) {
	service, err := s.admit(ctx, ToList)
	if err != nil {
		return nil, err
	}
	keys, err := service.Producer.BusiestKeys(ctx, int(r.GetLimit()))
	response := &pb.ListKeysResponse{}
	for _, k := range keys {
		response.Keys = append(response.Keys, &pb.KeyStatus{
			Key: k.Key, Waiting: int64(k.Waiting), Running: int64(k.Running), DeadLetter: k.DeadLetter, Failing: k.Failing,
		})
	}
	return response, err
}

// GetPayload implements pb.JobsServer.
func (s *Server) GetPayload(ctx context.Context, r *pb.GetPayloadRequest) (*pb.GetPayloadResponse, error) {
	service, err := s.admit(ctx, ToReadPayload)
	if err != nil {
		return nil, err
	}
	job, _, err := service.Payload(ctx, r.GetMessageId())
	return &pb.GetPayloadResponse{Headers: job.Headers, Payload: job.Data()}, err
}

// GetResult implements pb.JobsServer.
func (s *Server) GetResult(ctx context.Context, r *pb.GetResultRequest) (*pb.JobOutput, error) {
	service, err := s.admit(ctx, ToReadResult)
	if err != nil {
		return nil, err
	}
	result, err := service.Result(ctx, r.GetWait().AsDuration(), r.GetMessageId())
	if err != nil {
		return nil, err
	}
	return &pb.JobOutput{ContentType: result.ContentType, Body: result.Body, Size: result.Size}, nil
}

// CancelJob implements pb.JobsServer.
func (s *Server) CancelJob(ctx context.Context, r *pb.CancelJobRequest) (*pb.CancelJobResponse, error) {
	service, err := s.admit(ctx, ToCancel)
	if err != nil {
		return nil, err
	}
	if r.GetOnlyOwn() {
		return &pb.CancelJobResponse{}, service.CancelOwn(ctx, r.GetReason(), r.GetMessageId())
	}
	done, _, err := service.Cancel(ctx, r.GetReason(), r.GetForce(), r.GetMessageId())
	return &pb.CancelJobResponse{
		Cancelled: done.Status != queue.StatusStored && err == nil, HangPolicy: string(done.HangPolicy),
	}, err
}

// CancelMatchingJobs implements pb.JobsServer.
func (s *Server) CancelMatchingJobs(ctx context.Context, r *pb.CancelMatchingJobsRequest) (*pb.CancelMatchingJobsResponse, error) {
	service, err := s.admit(ctx, ToCancelMany)
	if err != nil {
		return nil, err
	}
	if r.GetFilter() != nil && r.GetPrefixFilter() != nil {
		return nil, fmt.Errorf("%w: filter and prefix_filter exclude each other", protocol.ErrInvalid)
	}
	done, err := service.CancelMany(ctx, queryOf(cmp.Or(r.GetPrefixFilter(), r.GetFilter())), r.GetReason())
	return cancellationOf(done), err
}

// RunJob implements pb.JobsServer.
func (s *Server) RunJob(ctx context.Context, r *pb.RunJobRequest) (*pb.RunJobResponse, error) {
	service, err := s.admit(ctx, ToRun)
	if err != nil {
		return nil, err
	}
	return &pb.RunJobResponse{}, service.RunNow(ctx, r.GetReason(), r.GetMessageId())
}

// RetryJob implements pb.JobsServer.
func (s *Server) RetryJob(ctx context.Context, r *pb.RetryJobRequest) (*pb.RetryJobResponse, error) {
	service, err := s.admit(ctx, ToRetry)
	if err != nil {
		return nil, err
	}
	return &pb.RetryJobResponse{}, service.RetryJob(ctx, r.GetReason(), r.GetMessageId())
}

// RetryMatchingJobs implements pb.JobsServer.
func (s *Server) RetryMatchingJobs(ctx context.Context, r *pb.RetryMatchingJobsRequest) (*pb.RetryMatchingJobsResponse, error) {
	service, err := s.admit(ctx, ToRetry)
	if err != nil {
		return nil, err
	}
	done, err := service.RetryMany(ctx, r.GetBatch(), queryOf(r.GetFilter()), r.GetReason())
	return &pb.RetryMatchingJobsResponse{Retried: int64(done.Retried), Forbidden: int64(done.Forbidden), Next: done.Next}, err
}

// CompareJob implements pb.JobsServer.
func (s *Server) CompareJob(ctx context.Context, r *pb.CompareJobRequest) (*pb.CompareJobResponse, error) {
	service, err := s.admit(ctx, ToCompare)
	if err != nil {
		return nil, err
	}
	job := protocol.Job{MessageID: r.GetMessageId(), Headers: r.GetHeaders(), Payload: r.GetPayload()}
	entries := []Entry{{Job: job, Err: cmp.Or(job.Validate(0), s.admitChosenID(service, job))}}
	service.Compare(ctx, entries)
	if e := entries[0]; e.Err != nil || e.State == queue.StatusConfirmed {
		return &pb.CompareJobResponse{}, e.Err
	}
	abandoned, err := service.isOwnAbandoned(ctx, job.MessageID)
	return &pb.CompareJobResponse{Abandoned: abandoned}, err
}

// CountJobs implements pb.JobsServer.
func (s *Server) CountJobs(ctx context.Context, r *pb.CountJobsRequest) (*pb.CountJobsResponse, error) {
	service, err := s.admit(ctx, ToList)
	if err != nil {
		return nil, err
	}
	n, err := service.Producer.CountJobs(ctx, r.GetType())
	return &pb.CountJobsResponse{
		Scheduled: n.Scheduled, Blocked: n.Blocked, Runnable: n.Runnable, Running: n.Running, DeadLetters: n.DeadLetters,
	}, err
}

// EraseJob implements pb.ErasuresServer.
func (s *Server) EraseJob(ctx context.Context, r *pb.EraseJobRequest) (*pb.EraseJobResponse, error) {
	service, err := s.admit(ctx, ToErase)
	if err != nil {
		return nil, err
	}
	return &pb.EraseJobResponse{}, service.Erase(ctx, r.GetReason(), r.GetMessageId())
}

// ReplaceJob implements pb.ReplacementsServer.
func (s *Server) ReplaceJob(ctx context.Context, r *pb.ReplaceJobRequest) (*pb.ReplaceJobResponse, error) {
	service, err := s.admit(ctx, ToReplace)
	if err != nil {
		return nil, err
	}
	job := protocol.Job{MessageID: r.GetMessageId(), Headers: r.GetHeaders(), Payload: r.GetPayload()}
	replace := service.Replace
	if r.GetOnlyOwn() {
		replace = service.ReplaceOwn
	}
	stored, err := replace(ctx, job, s.admitChosenID(service, job))
	return &pb.ReplaceJobResponse{Sequence: stored.StoreSeq, Verdict: pb.StoreVerdict(stored.Verdict)}, err
}

// ListDeadLetters implements pb.DeadLettersServer.
func (s *Server) ListDeadLetters(ctx context.Context, r *pb.ListDeadLettersRequest) (*pb.ListDeadLettersResponse, error) {
	service, err := s.admit(ctx, ToListDeadLetters)
	if err != nil {
		return nil, err
	}
	letters, next, err := service.DeadLetters(ctx, DeadLetterFilter{}, cursorOf(r.GetAfter()), pageLimit(int(r.GetLimit())))
	if err != nil {
		return nil, err
	}
	err = service.AddTypes(ctx, letters)
	response := &pb.ListDeadLettersResponse{Next: next}
	for _, l := range letters {
		response.DeadLetters = append(response.DeadLetters, &pb.DeadLetter{
			MessageId: l.ID, Sequence: l.Sequence, PayloadBytes: int64(l.PayloadBytes),
			Attempts: int32(l.Attempts), Reason: l.Reason, Since: timestamp(l.Since), Type: l.Type,
		})
	}
	return response, err
}

// RedriveDeadLetter implements pb.DeadLettersServer.
func (s *Server) RedriveDeadLetter(ctx context.Context, r *pb.DeadLetterRequest) (*pb.DeadLetterResponse, error) {
	return &pb.DeadLetterResponse{}, s.decide(ctx, ToRedrive, Redrive, r)
}

// DropDeadLetter implements pb.DeadLettersServer.
func (s *Server) DropDeadLetter(ctx context.Context, r *pb.DeadLetterRequest) (*pb.DeadLetterResponse, error) {
	return &pb.DeadLetterResponse{}, s.decide(ctx, ToDrop, Drop, r)
}

func (s *Server) decide(ctx context.Context, rights Rights, decision Decision, r *pb.DeadLetterRequest) error {
	service, err := s.admit(ctx, rights)
	if err != nil {
		return err
	}
	ref, err := service.DeadLetterByID(ctx, r.GetMessageId())
	if err != nil {
		return err
	}
	return service.Decide(ctx, decision, ref, r.GetReason())
}

func cursorOf(after int64) int64 { return min(max(after, 0), protocol.MaxSequence) }

func pageOf(page endpoint.JobPage) *pb.ListJobsResponse {
	response := &pb.ListJobsResponse{Next: page.Next, Incomplete: page.Incomplete}
	for _, job := range page.Jobs {
		response.Jobs = append(response.Jobs, statusOf(job))
	}
	return response
}

func cancellationOf(done endpoint.BulkCancellation) *pb.CancelMatchingJobsResponse {
	return &pb.CancelMatchingJobsResponse{Cancelled: int64(done.Cancelled), Requested: int64(done.Requested), Next: done.Next}
}

func statusOf(job endpoint.JobSummary) *pb.JobStatus {
	return &pb.JobStatus{
		MessageId: job.MessageID, Sequence: job.StoreSeq, State: job.Status, Phase: string(job.Phase), BlockedBy: job.BlockedBy,
		Worker: job.Worker, Attempts: int32(job.Attempts), Reason: job.Reason,
		Key: job.Schedule.Key, Priority: job.Schedule.Priority.String(),
		NotBefore: timestamp(job.Schedule.NotBefore), Expires: timestamp(job.Schedule.Expires), StoredAt: timestamp(job.StoredAt),
		PayloadBytes: int64(job.PayloadBytes), CancelRequested: job.CancelRequested,
		Type: job.Type, StartedAt: timestamp(job.StartedAt), EndedAt: timestamp(job.EndedAt),
	}
}

func outputOf(output protocol.Output) *pb.JobOutput {
	if len(output.Body) == 0 {
		return nil
	}
	return &pb.JobOutput{ContentType: output.ContentType, Body: output.Body, Size: output.Size}
}

func timestamp(at time.Time) *timestamppb.Timestamp {
	if at.IsZero() {
		return nil
	}
	return timestamppb.New(at)
}
