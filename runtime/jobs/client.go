package jobs

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	pb "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/transport"
)

// errorOf is the inverse of statusError.
func errorOf(err error) error {
	answer := status.Convert(err)
	for _, detail := range answer.Details() {
		if problem, ok := detail.(*pb.JobProblem); ok {
			return &Error{Problem: Problem(problem.GetType()), Text: answer.Message()}
		}
	}
	kind := endpoint.ErrUnavailable
	switch answer.Code() {
	case codes.OK:
		return nil
	case codes.NotFound:
		kind = endpoint.ErrNotFound
	case codes.InvalidArgument, codes.ResourceExhausted: // the latter is gRPC's refusal of a large message
		kind = protocol.ErrInvalid
	case codes.Unimplemented:
		kind = errors.ErrUnsupported
	case codes.Unauthenticated, codes.PermissionDenied:
		kind = ErrRefused
	default:
		// Every other code counts as unavailable.
	}
	return fmt.Errorf("%w: %s", kind, strings.TrimPrefix(answer.Message(), kind.Error()+": "))
}

// Client calls the services.
type Client struct {
	pb.JobsClient
	pb.DeadLettersClient
	pb.ReplacementsClient
	pb.ErasuresClient
	pb.UniqueJobsClient
	pb.BatchesClient
	pb.FanOutsClient
	repeater    *repeater
	connections *connections
}

// Close releases the connections. Calls still work, but are no longer repeated.
func (c Client) Close() {
	c.repeater.stopped.Store(true)
	c.connections.close()
}

// List is ListJobs or ListBatchJobs.
func (c Client) List(ctx context.Context, batch string, filter *pb.JobFilter) (*pb.ListJobsResponse, error) {
	if batch != "" {
		return c.ListBatchJobs(ctx, &pb.BatchJobsRequest{Batch: batch, Filter: filter})
	}
	return c.ListJobs(ctx, &pb.ListJobsRequest{Filter: filter})
}

// CancelMatching is CancelMatchingJobs or CancelBatch.
func (c Client) CancelMatching(ctx context.Context, batch string, filter *pb.JobFilter, reason string) (*pb.CancelMatchingJobsResponse, error) {
	if batch != "" {
		return c.CancelBatch(ctx, &pb.BatchJobsRequest{Batch: batch, Filter: filter, Reason: reason})
	}
	return c.CancelMatchingJobs(ctx, &pb.CancelMatchingJobsRequest{Filter: filter, Reason: reason})
}

func newClient(try unaryConn, limits RetryLimits, connections *connections) Client {
	repeater := &repeater{try: try, limits: limits}
	conn := unaryConn(repeater.invoke)
	return Client{
		pb.NewJobsClient(conn), pb.NewDeadLettersClient(conn), pb.NewReplacementsClient(conn), pb.NewErasuresClient(conn),
		pb.NewUniqueJobsClient(conn), pb.NewBatchesClient(conn), pb.NewFanOutsClient(conn), repeater, connections,
	}
}

// Dial returns a client of a producer elsewhere. Its errors are those of Service, with ErrRefused in
// place of a *transport.Refusal.
func Dial(peer transport.Peer, limits RetryLimits) Client {
	shared := new(connections)
	return newClient(func(ctx context.Context, method string, request, response any) error {
		if err := checkRequest(request.(proto.Message)); err != nil {
			return err
		}
		for {
			err := shared.invoke(ctx, peer, method, request, response)
			if pause := retryDelay(err); pause <= 0 || !backoff.Sleep(ctx, pause) {
				return errorOf(err)
			}
		}
	}, limits, shared)
}

// checkRequest refuses a request that cannot be sent, because gRPC's error would look temporary.
func checkRequest(request proto.Message) error {
	const maxBytes = 64 << 10 // far above the limits of ids, keys and reasons
	_, hasPayload := request.(interface{ GetPayload() []byte })
	_, hasJobs := request.(*pb.AddToBatchRequest)
	_, hasMembers := request.(*pb.FanOutRequest)
	encoded, err := proto.Marshal(request)
	switch {
	case err != nil:
		return fmt.Errorf("%w: ids, keys and states must be valid UTF-8", protocol.ErrInvalid)
	case len(encoded) > maxBytes && !hasPayload && !hasJobs && !hasMembers:
		return fmt.Errorf("%w: an id, key or state is too long", protocol.ErrInvalid)
	}
	return nil
}

// Client returns a client in this process. Its errors are those of Service.
func (s *Server) Client(limits RetryLimits) Client {
	return newClient(s.call, limits, new(connections))
}

// call runs a gRPC method without a connection.
func (s *Server) call(ctx context.Context, name string, request, response any) error {
	var methods []grpc.MethodDesc
	for _, service := range services {
		methods = append(methods, service.Methods...)
	}
	method := methods[slices.IndexFunc(methods, func(m grpc.MethodDesc) bool { return m.MethodName == path.Base(name) })]
	answer, err := method.Handler(s, ctx, func(into any) error {
		proto.Merge(into.(proto.Message), request.(proto.Message))
		return nil
	}, nil)
	if err == nil {
		proto.Merge(response.(proto.Message), answer.(proto.Message))
	}
	return err
}

// unaryConn is a grpc.ClientConnInterface for a service without streams.
type unaryConn func(ctx context.Context, method string, request, response any) error

func (c unaryConn) Invoke(ctx context.Context, method string, request, response any, _ ...grpc.CallOption) error {
	return c(ctx, method, request, response)
}

func (unaryConn) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, errors.ErrUnsupported
}
