package jobs

import (
	"context"
	"errors"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
)

// waitPause is how long a caller should pause after a wait that had no room.
const waitPause = 2 * time.Second

// limitWaits runs a call whose wait has no room without that wait. An unfinished job is then
// Unavailable, because released clients would repeat the call at once after NotFinished.
func (s *Server) limitWaits(ctx context.Context, request any, call *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	r, _ := request.(*pb.GetResultRequest)
	if s.AdmitWait == nil || r.GetWait().AsDuration() <= 0 {
		return s.intercept(ctx, request, call, handle)
	}
	if release, ok := s.AdmitWait(); ok {
		defer release()
		return s.intercept(ctx, request, call, handle)
	}
	r.Wait = nil
	response, err := s.intercept(ctx, r, call, handle)
	if e, ok := errors.AsType[*Error](errorOf(err)); !ok || e.Problem != NotFinished {
		return response, err
	}
	refusal := status.New(codes.Unavailable, "too many callers wait for jobs: try again, or "+runtimeconfig.MemoryRemedy+" of the flow")
	refusal, _ = refusal.WithDetails(&errdetails.RetryInfo{RetryDelay: durationpb.New(waitPause)}) // fails only for OK
	return nil, refusal.Err()
}

// retryDelay returns the pause after which the producer wants a call repeated, or 0.
func retryDelay(err error) time.Duration {
	for _, detail := range status.Convert(err).Details() {
		if retry, ok := detail.(*errdetails.RetryInfo); ok {
			return retry.GetRetryDelay().AsDuration()
		}
	}
	return 0
}
