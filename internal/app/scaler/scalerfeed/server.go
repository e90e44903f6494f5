package scalerfeed

import (
	"context"
	"fmt"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/controllers/flowstats"
	"github.com/workpulling/workpulling/internal/scaling/autoscale"
	"github.com/workpulling/workpulling/runtime/protocol"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

const (
	// minUpdateInterval limits a stream to four updates a second, however often the counts change.
	minUpdateInterval = 250 * time.Millisecond
	// heartbeatInterval is the longest time between two messages.
	heartbeatInterval = 3 * time.Second
	// authTimeout bounds the verification of a caller's token.
	authTimeout = 10 * time.Second
)

// Server serves the gRPC service ScaleMetrics on the operator's leader.
type Server struct {
	// Look returns the current counts.
	Look func(ctx context.Context) (autoscale.Snapshot, error)
	// Changed returns a channel that is closed when the result of Look may have changed.
	Changed func() <-chan struct{}
	// Judge verifies a token. Only ServiceAccount in Namespace may watch.
	Judge                     flowstats.Judge
	Namespace, ServiceAccount string
	// TurnAway counts a refusal and returns the error that ends the stream.
	TurnAway func(*transport.Refusal) error
	Clock    clock.Clock
}

// Register adds the service to a gRPC server. ctx must end before that server closes its connections,
// or the loss of the producers' streams would be sent to the scaler.
func (s *Server) Register(ctx context.Context, registrar grpc.ServiceRegistrar) {
	protocolv1.RegisterScaleMetricsServer(registrar, &service{Server: s, leading: ctx})
}

// service binds a Server to one leader term.
type service struct {
	protocolv1.UnimplementedScaleMetricsServer
	*Server

	leading context.Context
}

// Watch sends a full snapshot, then changes and heartbeats, until either side ends the stream.
func (s *service) Watch(_ *protocolv1.WatchScaleMetricsRequest, stream grpc.ServerStreamingServer[protocolv1.ScaleMetricsUpdate]) error {
	ctx := stream.Context()
	if err := s.authorize(ctx); err != nil {
		return s.TurnAway(transport.AsRefusal(err))
	}
	var sent autoscale.Snapshot
	var lastSent time.Time
	for {
		changed := s.Changed() // before Look, so that no change is missed
		current, err := s.Look(ctx)
		if err != nil {
			return status.Error(codes.Unavailable, err.Error())
		}
		messages := encodeUpdate(sent, current)
		if len(messages) == 0 && s.Clock.Since(lastSent) >= heartbeatInterval {
			messages = append(messages, &protocolv1.ScaleMetricsUpdate{}) // a heartbeat
		}
		for _, message := range messages {
			if s.leading.Err() != nil {
				return status.Error(codes.Unavailable, "this replica of the operator is no longer the leader")
			}
			if err := stream.Send(message); err != nil {
				return fmt.Errorf("sending the numbers: %w", err)
			}
			lastSent = s.Clock.Now()
		}
		sent = current
		if !s.wait(ctx, minUpdateInterval, nil) || !s.wait(ctx, heartbeatInterval-s.Clock.Since(lastSent), changed) {
			return status.FromContextError(context.Canceled).Err()
		}
	}
}

// wait blocks until the timeout or the signal. It returns false if the stream or the leader term ends.
func (s *service) wait(ctx context.Context, timeout time.Duration, signal <-chan struct{}) bool {
	timer := s.Clock.NewTimer(timeout)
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

// authorize returns a *transport.Refusal unless the caller has a token of the scaler's ServiceAccount.
func (s *service) authorize(ctx context.Context) error {
	token, err := transport.BearerOf(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, authTimeout)
	defer cancel()
	caller, err := s.Judge(ctx, token)
	if err != nil {
		return err
	}
	if caller.Namespace != s.Namespace || caller.ServiceAccount != s.ServiceAccount {
		return &transport.Refusal{
			Code: protocol.RefusedIdentity, Label: transport.LabelServiceAccount,
			Reason: fmt.Sprintf("ServiceAccount %s/%s is not the scaler's", caller.Namespace, caller.ServiceAccount),
		}
	}
	return nil
}
