package jobs

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/jobjson"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// redriveTime is how long one call of RedriveBatch starts redrives.
const redriveTime = 20 * time.Second

// AddToBatch implements pb.BatchesServer.
func (s *Server) AddToBatch(ctx context.Context, r *pb.AddToBatchRequest) (*pb.AddToBatchResponse, error) {
	service, err := s.admit(ctx, ToAddToBatch)
	if err != nil {
		return nil, err
	}
	if len(r.GetJobs()) > MaxPage {
		return nil, fmt.Errorf("%w: one call adds at most %d jobs to a batch", protocol.ErrInvalid, MaxPage)
	}
	jobs := make([]batches.Job, len(r.GetJobs()))
	for i, job := range r.GetJobs() {
		if err := protocol.CheckID("message id", job.GetMessageId()); err != nil {
			return nil, err
		}
		jobs[i] = batches.Job{MessageID: job.GetMessageId(), StoreSeq: job.GetSequence(), OwnIfAnonymous: s.InProcess}
	}
	if err := service.CheckBatch(ctx, r.GetBatch()); err != nil {
		return nil, err
	}
	return &pb.AddToBatchResponse{}, service.AddToBatch(ctx, r.GetBatch(), jobs)
}

// FanOut implements pb.FanOutsServer.
func (s *Server) FanOut(ctx context.Context, r *pb.FanOutRequest) (*pb.BatchStatus, error) {
	service, err := s.admit(ctx, ToAddToBatch)
	if err != nil {
		return nil, err
	}
	name := r.GetBatch()
	if len(r.GetMembers()) > MaxPage {
		return nil, fmt.Errorf("%w: one call adds at most %d jobs to a batch", protocol.ErrInvalid, MaxPage)
	}
	if err := service.CheckBatch(ctx, name); err != nil {
		return nil, err
	}
	submission := batches.Submission{Name: name, FanOut: true, StepFollows: r.GetStepFollows(), Listed: r.Listed, Cancellations: new(int64)}
	submission.Parent = r.GetParent()
	if submission.Parent != "" {
		if err := protocol.CheckID("the id of the parent", submission.Parent); err != nil {
			return nil, err
		}
	}
	request := Request{Submission: submission}
	if err := service.submitAll(ctx, request, r.GetMembers()...); err != nil || !r.GetLast() {
		return &pb.BatchStatus{}, err
	}
	if r.GetThen() != nil {
		request.FinalStep = true
		if err := service.submitAll(ctx, request, r.GetThen()); err != nil {
			return nil, err
		}
	}
	b, err := service.CloseBatch(ctx, name, true)
	return batchStatusOf(b), err
}

// submitAll stores and acknowledges jobs, and returns the first refusal.
func (s Service) submitAll(ctx context.Context, r Request, jobs ...*pb.FanOutJob) error {
	owner, err := s.BatchOwner(ctx, r.Name)
	if err != nil {
		return err
	}
	entries := make([]Entry, len(jobs))
	scope := batches.Separator + batches.ID(owner, r.Name) + batches.Separator
	for i, job := range jobs {
		entries[i].Job = protocol.Job{MessageID: scope + job.GetMessageId(), Headers: job.GetHeaders(), Payload: job.GetPayload()}
		entries[i].Err = entries[i].Job.Validate(0)
	}
	s.Submit(ctx, r, entries)
	for i := range entries {
		entries[i].Acknowledge()
		err = cmp.Or(err, entries[i].Err)
	}
	return refusalOf(err)
}

// ListBatches implements pb.BatchesServer.
func (s *Server) ListBatches(ctx context.Context, r *pb.ListBatchesRequest) (*pb.ListBatchesResponse, error) {
	service, err := s.admit(ctx, ToList)
	if err != nil {
		return nil, err
	}
	page, next, err := service.Batches(ctx, cursorOf(r.GetAfter()), pageLimit(int(r.GetLimit())))
	response := &pb.ListBatchesResponse{Next: next}
	for _, b := range page {
		response.Batches = append(response.Batches, batchStatusOf(b))
	}
	return response, err
}

// GetBatch implements pb.BatchesServer.
func (s *Server) GetBatch(ctx context.Context, r *pb.BatchRequest) (*pb.BatchStatus, error) {
	service, err := s.admit(ctx, ToGetBatch)
	if err != nil {
		return nil, err
	}
	b, err := service.Batch(ctx, r.GetBatch())
	return batchStatusOf(b), err
}

// CloseBatch implements pb.BatchesServer.
func (s *Server) CloseBatch(ctx context.Context, r *pb.BatchRequest) (*pb.BatchStatus, error) {
	service, err := s.admit(ctx, ToCloseBatch)
	if err != nil {
		return nil, err
	}
	b, err := service.CloseBatch(ctx, r.GetBatch(), false)
	return batchStatusOf(b), err
}

// ListBatchJobs implements pb.BatchesServer.
func (s *Server) ListBatchJobs(ctx context.Context, r *pb.BatchJobsRequest) (*pb.ListJobsResponse, error) {
	service, err := s.admit(ctx, ToList)
	if err != nil {
		return nil, err
	}
	page, err := service.BatchJobs(ctx, r.GetBatch(), queryOf(r.GetFilter()))
	return pageOf(page), err
}

// CancelBatch implements pb.BatchesServer.
func (s *Server) CancelBatch(ctx context.Context, r *pb.BatchJobsRequest) (*pb.CancelMatchingJobsResponse, error) {
	service, err := s.admit(ctx, ToCancel)
	if err != nil {
		return nil, err
	}
	done, err := service.CancelBatch(ctx, r.GetBatch(), queryOf(r.GetFilter()), r.GetReason())
	return cancellationOf(done), err
}

// RedriveBatch implements pb.BatchesServer.
func (s *Server) RedriveBatch(ctx context.Context, r *pb.RedriveBatchRequest) (*pb.RedriveBatchResponse, error) {
	service, err := s.admit(ctx, ToRedrive)
	if err != nil {
		return nil, err
	}
	done, err := service.RedriveBatch(ctx, r.GetBatch(), cursorOf(r.GetAfter()), r.GetReason(), redriveTime)
	return &pb.RedriveBatchResponse{Redriven: done.Done, Next: done.Next}, err
}

// ListBatchResults implements pb.BatchesServer.
func (s *Server) ListBatchResults(ctx context.Context, r *pb.ListBatchResultsRequest) (*pb.ListBatchResultsResponse, error) {
	service, err := s.admit(ctx, ToReadResult)
	if err != nil {
		return nil, err
	}
	page, err := service.BatchResults(ctx, r.GetBatch(), cursorOf(r.GetAfter()), int(r.GetLimit()))
	response := &pb.ListBatchResultsResponse{Next: page.Next, Total: page.Total}
	for _, o := range page.Items {
		body := o.Body()
		response.Results = append(response.Results, &pb.BatchResult{
			Position: o.Position, MessageId: o.ID, State: o.State, Reason: o.Reason, Error: o.Error,
			Output: &pb.JobOutput{ContentType: o.ContentType, Body: body, Size: int64(len(body))},
		})
	}
	return response, err
}

func batchStatusOf(b jobjson.Batch) *pb.BatchStatus {
	c := b.Counts
	status := &pb.BatchStatus{
		Id: b.ID, Name: b.Name, State: b.State, Total: b.Total,
		Stored: c.Stored, Confirmed: c.Confirmed, DeadLettered: c.DeadLettered, Dropped: c.Dropped, Cancelled: c.Cancelled, Unknown: c.Unknown,
		JobsPerSecond: b.JobsPerSecond, TimeLeft: durationpb.New(time.Duration(min(b.SecondsLeft, maxSecondsLeft)) * time.Second),
		CreatedAt: timestamp(b.CreatedAt), CompletedAt: timestamp(b.CompletedAt),
	}
	if step := b.FinalStep; step.State != "" {
		status.FinalStep = &pb.FinalStep{MessageId: step.ID, State: step.State, HeldBy: step.HeldBy}
	}
	return status
}

// maxSecondsLeft is a century, because a time.Duration holds little more.
const maxSecondsLeft = 100 * 365 * 24 * 3600
