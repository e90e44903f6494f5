package kedascaler

import (
	"context"
	"fmt"
	"math"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/utils/clock"

	pb "github.com/workpulling/workpulling/internal/app/scaler/kedascaler/externalscaler"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
)

// Register adds the external scaler to a server. Who calls is for the server to decide.
func Register(registrar grpc.ServiceRegistrar, source autoscale.Source) {
	pb.RegisterExternalScalerServer(registrar, &scaler{source: source, clock: clock.RealClock{}})
}

// scaler is the external scaler. Its errors are InvalidArgument for what a person has to correct, and Unavailable for what is not known now.
type scaler struct {
	pb.UnimplementedExternalScalerServer

	source autoscale.Source
	clock  clock.Clock
}

// repeatAfter is when the news of work is told a second time. KEDA writes the scale once for each telling, and where that collides with another
// write of the pool, it would wait for its next poll.
const repeatAfter = time.Second

// IsActive says whether there is work.
func (s *scaler) IsActive(_ context.Context, ref *pb.ScaledObjectRef) (*pb.IsActiveResponse, error) {
	t, err := triggerOf(ref)
	if err != nil {
		return nil, err
	}
	active, err := s.active(t)
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.IsActiveResponse{Result: active}, nil
}

// StreamIsActive says whether there is work, now and whenever that is another answer. While it is not known nothing is said, and the stream
// stays open: KEDA takes up to a minute to open another one, and the first job after that would wait for it.
func (s *scaler) StreamIsActive(ref *pb.ScaledObjectRef, stream grpc.ServerStreamingServer[pb.IsActiveResponse]) error {
	t, err := triggerOf(ref)
	if err != nil {
		return err
	}
	var told *bool
	var repeat <-chan time.Time
	due := false
	for {
		changed := s.source.Changed() // before the look, so that nothing falls between the two
		if active, err := s.active(t); err == nil && (told == nil || *told != active || due) {
			repeat = nil
			if active && !due {
				repeat = s.clock.After(repeatAfter)
			}
			if err := stream.Send(&pb.IsActiveResponse{Result: active}); err != nil {
				return fmt.Errorf("telling whether there is work: %w", err)
			}
			told, due = &active, false
		}
		select {
		case <-stream.Context().Done():
			return status.FromContextError(stream.Context().Err()).Err()
		case <-changed:
		case <-repeat:
			due = true
		}
	}
}

// GetMetricSpec names the metric and how much of it is for each replica.
func (s *scaler) GetMetricSpec(_ context.Context, ref *pb.ScaledObjectRef) (*pb.GetMetricSpecResponse, error) {
	t, err := triggerOf(ref)
	if err != nil {
		return nil, err
	}
	return &pb.GetMetricSpecResponse{MetricSpecs: []*pb.MetricSpec{{
		MetricName: t.name(), Target: int64(math.Ceil(t.target)), TargetFloat: t.target,
	}}}, nil
}

// GetMetrics tells the value.
func (s *scaler) GetMetrics(_ context.Context, request *pb.GetMetricsRequest) (*pb.GetMetricsResponse, error) {
	t, err := triggerOf(request.GetScaledObjectRef())
	if err != nil {
		return nil, err
	}
	if name := request.GetMetricName(); name != t.name() {
		return nil, status.Errorf(codes.InvalidArgument, "metric %q is not that of the trigger, which is %q", name, t.name())
	}
	value, err := s.source.Value(t.subject, t.metric)
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.GetMetricsResponse{MetricValues: []*pb.MetricValue{{MetricName: t.name(), Value: value, ValueFloat: float64(value)}}}, nil
}

// active says whether more jobs wait than the trigger puts up with and one of them could start,
// or any is in flight: a worker that runs the last job is needed.
func (s *scaler) active(t trigger) (bool, error) {
	inFlight, err := s.source.Value(t.subject, autoscale.InFlight)
	if err != nil {
		return false, err
	}
	waiting, err := s.source.Value(t.subject, autoscale.Backlog)
	if err != nil {
		return false, err
	}
	deferred, err := s.source.Value(t.subject, autoscale.Deferred)
	if err != nil {
		return false, err
	}
	// The threshold applies to all waiting jobs: the few that ordered keys let start might never reach it.
	return inFlight > 0 || float64(waiting) > t.activation && waiting > deferred, nil
}

func triggerOf(ref *pb.ScaledObjectRef) (trigger, error) {
	if ref.GetNamespace() == "" {
		return trigger{}, status.Error(codes.InvalidArgument, "the ScaledObject's namespace is missing")
	}
	t, err := parse(ref.GetNamespace(), ref.GetScalerMetadata())
	if err != nil {
		return trigger{}, status.Errorf(codes.InvalidArgument, "ScaledObject %s/%s: %v", ref.GetNamespace(), ref.GetName(), err)
	}
	return t, nil
}

func unavailable(err error) error { return status.Error(codes.Unavailable, err.Error()) }
