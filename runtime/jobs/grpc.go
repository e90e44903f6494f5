package jobs

import (
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Keys of gRPC metadata.
const (
	hopKey           = "workpulling-hop"
	authorizationKey = "authorization"
)

// identityTimeout bounds the check of one verb.
const identityTimeout = 5 * time.Second

// ByToken identifies callers by their bearer token.
func ByToken(authenticator transport.Authenticator) Identify {
	return func(ctx context.Context, verb string) (transport.Submitter, error) {
		if !Tokenless(verb) && slices.Contains(metadata.ValueFromIncomingContext(ctx, hopKey), TokenlessHop) {
			return transport.Submitter{}, NeedsToken(verb)
		}
		token, err := transport.BearerOf(ctx)
		if err != nil {
			return transport.Submitter{}, err
		}
		ctx, cancel := context.WithTimeout(ctx, identityTimeout)
		defer cancel()
		return authenticator.AuthenticateSubmitter(ctx, token, verb)
	}
}

// AsApp takes every caller for subject, with the verbs that need no token.
func AsApp(subject string) Identify {
	return func(_ context.Context, verb string) (transport.Submitter, error) {
		if !Tokenless(verb) {
			return transport.Submitter{}, NeedsToken(verb)
		}
		return transport.Submitter{Subject: subject}, nil
	}
}

// AsAdministrator takes every caller for who, with every verb.
func AsAdministrator(who transport.Submitter) Identify {
	return func(context.Context, string) (transport.Submitter, error) { return who, nil }
}

// services are those that Server implements.
var services = []grpc.ServiceDesc{
	pb.Jobs_ServiceDesc, pb.DeadLetters_ServiceDesc, pb.Replacements_ServiceDesc, pb.Erasures_ServiceDesc, pb.Batches_ServiceDesc,
	pb.UniqueJobs_ServiceDesc, pb.FanOuts_ServiceDesc,
}

// Register serves the services. It relays calls while this process stands by.
func (s *Server) Register(registrar grpc.ServiceRegistrar) {
	for _, service := range services {
		service.Methods = slices.Clone(service.Methods)
		for i, method := range service.Methods {
			service.Methods[i].Handler = func(server any, ctx context.Context, decode func(any) error, _ grpc.UnaryServerInterceptor) (any, error) {
				return method.Handler(server, ctx, decode, s.limitWaits)
			}
		}
		registrar.RegisterService(&service, s)
	}
}

func (s *Server) intercept(ctx context.Context, request any, call *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	if s.Bound == nil {
		return s.answer(ctx, request, call, handle)
	}
	return s.Bound(ctx, func() (any, error) { return s.answer(ctx, request, call, handle) })
}

func (s *Server) answer(ctx context.Context, request any, call *grpc.UnaryServerInfo, handle grpc.UnaryHandler) (any, error) {
	producer := s.Producer()
	if producer == nil {
		return s.relay(ctx, s.Active(), call.FullMethod, request)
	}
	response, err := handle(ctx, request)
	if refusal, ok := errors.AsType[*transport.Refusal](err); ok {
		producer.NoteRefusal(refusal)
		return nil, refusal.Status()
	}
	return response, statusError(err)
}

// relay passes a call on, at most once, with the token of active or else the caller's.
func (s *Server) relay(ctx context.Context, active transport.Peer, method string, request any) (any, error) {
	if active.Address == "" || len(metadata.ValueFromIncomingContext(ctx, hopKey)) > 0 {
		return nil, status.Error(codes.Unavailable, "no producer owns the queue at the moment; try again")
	}
	said := metadata.Pairs(hopKey, TokenlessHop)
	if active.TokenFile == "" && active.Token == nil {
		said = metadata.MD{hopKey: {"1"}, authorizationKey: metadata.ValueFromIncomingContext(ctx, authorizationKey)}
	}
	response := new(emptypb.Empty) // keeps any message, as unknown fields
	return response, s.relayed.invoke(metadata.NewOutgoingContext(ctx, said), active, method, request, response)
}

// statusError turns an error of Service into a gRPC status. It leaves out the cause of a queue's
// failure, which may describe the database.
func statusError(err error) error {
	if e, ok := errors.AsType[*Error](err); ok {
		problem, _ := status.New(codes.FailedPrecondition, e.Text).WithDetails(&pb.JobProblem{Type: string(e.Problem)}) // fails only for OK
		return problem.Err()
	}
	switch {
	case err == nil:
		return nil
	case errors.Is(err, endpoint.ErrNotFound):
		return status.Error(codes.NotFound, "no such job")
	case errors.Is(err, protocol.ErrInvalid):
		return status.Error(codes.InvalidArgument, err.Error())
	case errors.Is(err, errors.ErrUnsupported):
		return status.Error(codes.Unimplemented, err.Error())
	}
	return status.Error(codes.Unavailable, "the flow is loading, halted or stopping, or its queue did not answer; repeating the call is safe")
}

// ErrRefused is the error of a remote producer that does not accept the caller, or denies the call.
var ErrRefused = errors.New("the producer refused the caller")
