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

// missingServices say what a producer without a service cannot do.
var missingServices = map[string]string{
	pb.Jobs_ServiceDesc.ServiceName:         "manage jobs; upgrade it",
	pb.DeadLetters_ServiceDesc.ServiceName:  "manage dead letters over gRPC; upgrade it, or use the command workpulling dead-letters",
	pb.Replacements_ServiceDesc.ServiceName: "replace jobs; upgrade it",
	pb.Erasures_ServiceDesc.ServiceName:     "erase jobs; upgrade it",
	pb.UniqueJobs_ServiceDesc.ServiceName:   "merge unique jobs; upgrade it",
	pb.Batches_ServiceDesc.ServiceName:      "keep batches; upgrade it",
	pb.FanOuts_ServiceDesc.ServiceName:      "store a fan-out; upgrade it",
}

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
		if advice, ok := missingServices[strings.TrimPrefix(answer.Message(), "unknown service ")]; ok {
			return fmt.Errorf("%w: the producer's release is too old to %s", kind, advice)
		}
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

var errNoIDPrefix = fmt.Errorf("%w: the producer's release is too old to select jobs by id prefix; upgrade it", errors.ErrUnsupported)

// List is ListJobs or ListBatchJobs, but fails if the producer does not know a part of the filter.
func (c Client) List(ctx context.Context, batch string, filter *pb.JobFilter) (*pb.ListJobsResponse, error) {
	return withGuard(filter, func(f *pb.JobFilter) (*pb.ListJobsResponse, error) { return c.list(ctx, batch, f) })
}

func (c Client) list(ctx context.Context, batch string, filter *pb.JobFilter) (*pb.ListJobsResponse, error) {
	if batch != "" {
		return c.ListBatchJobs(ctx, &pb.BatchJobsRequest{Batch: batch, Filter: filter})
	}
	response, err := c.ListJobs(ctx, &pb.ListJobsRequest{Filter: filter})
	if err == nil && response.GetIdPrefix() != filter.GetIdPrefix() {
		return nil, errNoIDPrefix
	}
	return response, err
}

// CancelMatching is CancelMatchingJobs or CancelBatch, but cancels nothing if the producer would ignore
// a part of the filter.
func (c Client) CancelMatching(ctx context.Context, batch string, filter *pb.JobFilter, reason string) (*pb.CancelMatchingJobsResponse, error) {
	return withGuard(filter, func(f *pb.JobFilter) (*pb.CancelMatchingJobsResponse, error) {
		return c.cancelMatching(ctx, batch, f, reason)
	})
}

func (c Client) cancelMatching(ctx context.Context, batch string, filter *pb.JobFilter, reason string) (*pb.CancelMatchingJobsResponse, error) {
	if batch != "" {
		return c.CancelBatch(ctx, &pb.BatchJobsRequest{Batch: batch, Filter: filter, Reason: reason})
	}
	if filter.GetIdPrefix() == "" {
		return c.CancelMatchingJobs(ctx, &pb.CancelMatchingJobsRequest{Filter: filter, Reason: reason})
	}
	response, err := c.CancelMatchingJobs(ctx, &pb.CancelMatchingJobsRequest{PrefixFilter: filter, Reason: reason})
	if errors.Is(err, protocol.ErrInvalid) && strings.Contains(err.Error(), "choose the jobs by state or key") {
		return nil, errNoIDPrefix // only such a producer finds no filter
	}
	return response, err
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
