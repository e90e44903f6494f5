package scalerfeed

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/operator/flowstats"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

const (
	// pace is the least time between two looks: changes go out at most four times a second.
	pace = 250 * time.Millisecond
	// heartbeat is the longest time between two messages.
	heartbeat = 3 * time.Second
	// judgeTimeout bounds the check of a caller.
	judgeTimeout = 10 * time.Second
)

// Server is ScaleMetrics, on the operator's leader.
type Server struct {
	// Look returns the numbers of this moment.
	Look func(ctx context.Context) (autoscale.Snapshot, error)
	// Changed returns a channel that is closed when it is worth to look again.
	Changed func() <-chan struct{}
	// Judge says whose a token is. Only ServiceAccount in Namespace may watch.
	Judge                     flowstats.Judge
	Namespace, ServiceAccount string
	// TurnAway counts a refusal and returns what ends the stream.
	TurnAway func(*transport.Refusal) error
	Clock    clock.Clock
}

// Register adds the service to a server. ctx has to end before the server breaks its connections.
func (s *Server) Register(ctx context.Context, registrar grpc.ServiceRegistrar) {
	protocolv1.RegisterScaleMetricsServer(registrar, &service{Server: s, leading: ctx})
}

// service is a Server for as long as this process leads.
type service struct {
	protocolv1.UnimplementedScaleMetricsServer
	*Server

	leading context.Context
}

// Watch sends everything, then what changes, until either side ends the stream.
func (s *service) Watch(_ *protocolv1.WatchScaleMetricsRequest, stream grpc.ServerStreamingServer[protocolv1.ScaleMetricsUpdate]) error {
	ctx := stream.Context()
	if err := s.admit(ctx); err != nil {
		return s.TurnAway(transport.AsRefusal(err))
	}
	var sent autoscale.Snapshot
	var last time.Time
	for {
		changed := s.Changed() // before the look, so that nothing falls between the two
		now, err := s.Look(ctx)
		if err != nil {
			return status.Error(codes.Unavailable, err.Error())
		}
		messages := updates(sent, now)
		if len(messages) == 0 && s.Clock.Since(last) >= heartbeat {
			messages = append(messages, &protocolv1.ScaleMetricsUpdate{})
		}
		for _, message := range messages {
			if s.leading.Err() != nil {
				return status.Error(codes.Unavailable, "this process does not lead any more")
			}
			if err := stream.Send(message); err != nil {
				return fmt.Errorf("sending the numbers: %w", err)
			}
			last = s.Clock.Now()
		}
		sent = now
		if !s.wait(ctx, pace, nil) || !s.wait(ctx, heartbeat-s.Clock.Since(last), changed) {
			return status.FromContextError(context.Canceled).Err()
		}
	}
}

// wait waits for a time or a signal; false means that the stream ends.
func (s *service) wait(ctx context.Context, atMost time.Duration, signal <-chan struct{}) bool {
	timer := s.Clock.NewTimer(atMost)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-s.leading.Done():
		return false
	case <-timer.C():
	case <-signal:
	}
	return true
}

// admit lets the scaler in. Its errors are *transport.Refusal.
func (s *service) admit(ctx context.Context) error {
	token, err := transport.BearerOf(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, judgeTimeout)
	defer cancel()
	who, err := s.Judge(ctx, token)
	if err != nil {
		return err
	}
	if who.Namespace != s.Namespace || who.ServiceAccount != s.ServiceAccount {
		return &transport.Refusal{
			Code: protocol.RefusedIdentity, Label: transport.LabelServiceAccount,
			Reason: fmt.Sprintf("ServiceAccount %s/%s is not the scaler's", who.Namespace, who.ServiceAccount),
		}
	}
	return nil
}
