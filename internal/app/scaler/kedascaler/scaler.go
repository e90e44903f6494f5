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

// Register adds the external scaler to a gRPC server, which must authenticate the callers.
func Register(registrar grpc.ServiceRegistrar, source autoscale.Source) {
	pb.RegisterExternalScalerServer(registrar, &scaler{source: source, clock: clock.RealClock{}})
}

// scaler implements KEDA's service. It answers a bad trigger with InvalidArgument, and an unknown
// count with Unavailable.
type scaler struct {
	pb.UnimplementedExternalScalerServer

	source autoscale.Source
	clock  clock.Clock
}

// resendDelay is when "active" is sent a second time. KEDA writes the scale once for each message. If
// that conflicts with another write to the pool, it would otherwise wait for its next poll.
const resendDelay = time.Second

// IsActive says whether there is work.
func (s *scaler) IsActive(_ context.Context, ref *pb.ScaledObjectRef) (*pb.IsActiveResponse, error) {
	t, err := triggerFromRef(ref)
	if err != nil {
		return nil, err
	}
	active, err := s.hasWork(t)
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.IsActiveResponse{Result: active}, nil
}

// StreamIsActive sends whether there is work, at once and at each change. While that is unknown, it
// stays open and silent: KEDA takes up to a minute to reopen a stream, and the next job would wait.
func (s *scaler) StreamIsActive(ref *pb.ScaledObjectRef, stream grpc.ServerStreamingServer[pb.IsActiveResponse]) error {
	t, err := triggerFromRef(ref)
	if err != nil {
		return err
	}
	var lastSent *bool
	var resend <-chan time.Time
	resendDue := false
	for {
		changed := s.source.Changed() // before the read, so that no change is missed
		active, err := s.hasWork(t)
		if err == nil && (lastSent == nil || *lastSent != active || resendDue) {
			resend = nil
			if active && !resendDue {
				resend = s.clock.After(resendDelay)
			}
			if err := stream.Send(&pb.IsActiveResponse{Result: active}); err != nil {
				return fmt.Errorf("sending whether there is work: %w", err)
			}
			lastSent, resendDue = &active, false
		}
		select {
		case <-stream.Context().Done():
			return status.FromContextError(stream.Context().Err()).Err()
		case <-changed:
		case <-resend:
			resendDue = true
		}
	}
}

// GetMetricSpec returns the metric's name and its target for each replica.
func (s *scaler) GetMetricSpec(_ context.Context, ref *pb.ScaledObjectRef) (*pb.GetMetricSpecResponse, error) {
	t, err := triggerFromRef(ref)
	if err != nil {
		return nil, err
	}
	return &pb.GetMetricSpecResponse{MetricSpecs: []*pb.MetricSpec{{
		MetricName: t.metricName(), Target: int64(math.Ceil(t.target)), TargetFloat: t.target,
	}}}, nil
}

// GetMetrics returns the current value of the trigger's metric.
func (s *scaler) GetMetrics(_ context.Context, request *pb.GetMetricsRequest) (*pb.GetMetricsResponse, error) {
	t, err := triggerFromRef(request.GetScaledObjectRef())
	if err != nil {
		return nil, err
	}
	if name := request.GetMetricName(); name != t.metricName() {
		return nil, status.Errorf(codes.InvalidArgument, "metric %q is not that of the trigger, which is %q", name, t.metricName())
	}
	value, err := s.source.Value(t.subject, t.metric)
	if err != nil {
		return nil, unavailable(err)
	}
	return &pb.GetMetricsResponse{MetricValues: []*pb.MetricValue{{MetricName: t.metricName(), Value: value, ValueFloat: float64(value)}}}, nil
}

// hasWork reports whether a job is in flight, or more jobs wait than the activation threshold and at
// least one of them could start.
func (s *scaler) hasWork(t trigger) (bool, error) {
	for {
		changed := s.source.Changed()
		active, err := s.readHasWork(t)
		select {
		case <-changed: // read again: a mixture of old and new counts can hide a job
		default:
			return active, err
		}
	}
}

// readHasWork reads three counts in turn, so its result is valid only if none changed meanwhile.
func (s *scaler) readHasWork(t trigger) (bool, error) {
	inFlight, err := s.source.Value(t.subject, autoscale.InFlight)
	if err != nil {
		if t.metric == autoscale.Desired { // it may be known for some of the pool's flows
			if desired, _ := s.source.Value(t.subject, t.metric); desired > 0 {
				return true, nil
			}
		}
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

func triggerFromRef(ref *pb.ScaledObjectRef) (trigger, error) {
	if ref.GetNamespace() == "" {
		return trigger{}, status.Error(codes.InvalidArgument, "the ScaledObject's namespace is missing")
	}
	t, err := parseTrigger(ref.GetNamespace(), ref.GetScalerMetadata())
	if err != nil {
		return trigger{}, status.Errorf(codes.InvalidArgument, "ScaledObject %s/%s: %v", ref.GetNamespace(), ref.GetName(), err)
	}
	return t, nil
}

func unavailable(err error) error { return status.Error(codes.Unavailable, err.Error()) }
