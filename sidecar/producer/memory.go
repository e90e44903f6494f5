package producer

import (
	"context"
	"fmt"
	"math"
	"net"
	"slices"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/internal/process/heap"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// Each buffer of a producer takes one nth of its memory; docs/design/memory.md has the table.
const (
	cacheShare       = 8
	overdraftShare   = 16
	bodiesShare      = 10
	submissionsShare = 12
	responsesShare   = 12
	connectionsShare = 4
	idleGRPCShare    = 8
	resultsShare     = 24
	readsShare       = 16
	localQueueShare  = 5
	workersShare     = 3
	submittersShare  = 4
	// jobShare bounds one payload or result, of which several copies exist while it is stored.
	jobShare = 12
	// keptResultsShare bounds the results in a Memory queue, which must not keep new jobs out.
	keptResultsShare = 8
)

const (
	// New jobs are refused while the heap is above this percentage of its limit. The rest is for the
	// buffers that fill when the backlog drains, and for garbage.
	newJobsPercent = 65
	// A Memory queue keeps no logs or inputs above logsPercent.
	logsPercent = 55
	// A Memory queue keeps no details of failures above failuresPercent.
	failuresPercent = 75
	// Failure jobs are refused above failureJobsPercent.
	failureJobsPercent = 80
	// A load ends above loadPercent, which it checks every loadCheckRows. A backlog that was admitted
	// under the same limit stays below that.
	loadPercent   = 90
	loadCheckRows = 4096
	// Callers that wait for a job get waitsPercent of the submitters' share.
	waitsPercent = 75
	// recordBytes is about what a new job adds to the heap besides its payload, streamBytes what an
	// idle gRPC stream with its connection takes.
	recordBytes = 256
	streamBytes = 128 << 10
	// callBytes is what a unary gRPC call takes besides a large response.
	callBytes = 32 << 10
)

// memoryBounds follow from the producer's memory limit. Without a limit they are the zero value,
// which bounds nothing.
type memoryBounds struct {
	*heap.Budget
	workers, submitters callers
	responses           *heap.Responses
	waits               *heap.Pool // these count among the submitters too
}

// callers bounds the streams of one kind, and the frames that they send.
type callers struct {
	pool   *heap.Pool
	frames *heap.Frames
}

func newMemoryBounds(o Options) memoryBounds {
	b := heap.NewBudget(o.Log.WithName("memory"), o.MemoryLimit)
	if b == nil {
		return memoryBounds{}
	}
	return memoryBounds{
		Budget:     b,
		workers:    callers{b.Pool("workers", b.Share(workersShare)), b.Frames("result-frames", b.Share(resultsShare))},
		submitters: callers{b.Pool("submitters", b.Share(submittersShare)), b.Frames("submission-frames", b.Share(submissionsShare))},
		waits:      b.Pool("waits", b.Share(submittersShare)*waitsPercent/100),
		responses:  b.Responses("responses", b.Share(responsesShare)),
	}
}

// serveWithin passes a stream to serve if there is memory for it.
func serveWithin[In, Out any](c callers, stream grpc.BidiStreamingServer[In, Out], serve func(grpc.BidiStreamingServer[In, Out]) error) error {
	if c.pool == nil {
		return serve(stream)
	}
	release, ok := c.pool.Reserve(streamBytes)
	if !ok {
		return noMemoryFor("stream")
	}
	defer release()
	return heap.Serve(c.frames, stream, serve)
}

// boundCall is jobs.Server.Bound.
func (m memoryBounds) boundCall(ctx context.Context, call func() (any, error)) (any, error) {
	if m.Budget == nil {
		return call()
	}
	release, ok := m.submitters.pool.Reserve(callBytes)
	if !ok {
		return nil, noMemoryFor("call")
	}
	defer release()
	response, err := call()
	if err != nil {
		return nil, err
	}
	response, ok = m.responses.Hold(ctx, response.(proto.Message))
	if !ok {
		return nil, noMemoryFor("large response")
	}
	return response, nil
}

func noMemoryFor(what string) error {
	return status.Errorf(codes.Unavailable, "the producer has no memory for another %s: try again, or %s of the flow", what, heap.Remedy)
}

// boundConnections limits the connections of an intake's listener.
func (m memoryBounds) boundConnections(server *intake.Server) *intake.Server {
	if m.Budget != nil {
		server.BoundConnections(m.Share(connectionsShare), func() { m.Throttle("connections") })
	}
	return server
}

// boundGRPC returns the listener and the options of a server whose connections stay within the memory.
func (m memoryBounds) boundGRPC(inner net.Listener, secure credentials.TransportCredentials) (net.Listener, []grpc.ServerOption) {
	if m.Budget == nil {
		return inner, []grpc.ServerOption{heap.Credentials(secure)}
	}
	listener := heap.NewListener(inner, math.MaxInt)
	listener.Bound(m.Share(idleGRPCShare), func() { m.Throttle("grpc-connections") })
	return listener.ForGRPC(secure, transport.DefaultDialTimeout) // by which a worker has its stream or gives up
}

// bodyBytes is intake.Options.MemoryBytes. It holds the largest batch, and the largest job in Base64.
func (m memoryBounds) bodyBytes() int64 {
	if m.Budget == nil {
		return 0
	}
	const largestBatch = 8 << 20
	return max(m.Share(bodiesShare), largestBatch, min(m.Share(jobShare), protocol.MaxPayloadBytes)*3/2)
}

// bodiesFull is intake.Options.OnMemoryFull.
func (m memoryBounds) bodiesFull() {
	if m.Budget != nil {
		m.Throttle("bodies")
	}
}

// reserveRequest is intake.Options.Reserve.
func (m memoryBounds) reserveRequest() func(bytes int64) (release func(), ok bool) {
	if m.Budget == nil {
		return nil
	}
	return m.submitters.pool.Reserve
}

// reserveWait is intake.Options.ReserveWait.
func (m memoryBounds) reserveWait(bytes int64) (release func(), ok bool) {
	if m.Budget == nil {
		return func() {}, true
	}
	return m.waits.Reserve(bytes)
}

// admitWaitingCall is jobs.Server.AdmitWait.
func (m memoryBounds) admitWaitingCall() (release func(), ok bool) { return m.reserveWait(callBytes) }

// loweredSizes explains each size limit that is below the flow's spec. The others are "".
type loweredSizes struct{ payload, result string }

func (l *loweredSizes) list() []string {
	return slices.DeleteFunc([]string{l.payload, l.result}, func(why string) bool { return why == "" })
}

// fit lowers the sizes in a document that the memory cannot hold, and logs each.
func (s *sidecar) fit(document *runtimeconfig.Producer) {
	lower := func(field string, value *int64, configured, share int64) (why string) {
		limit := s.memory.Share(share)
		if limit == 0 || configured <= limit {
			return ""
		}
		*value = limit
		s.Log.Info("The memory limit lowers a setting; to use all of it, "+heap.Remedy,
			"field", field, "configured", configured, "effective", limit)
		return fmt.Sprintf("the producer's memory limit lowers %s to %d bytes; %s, with spec.runtime.updatePolicy Rolling to apply it at once",
			field, limit, heap.Remedy)
	}
	s.lowered.Store(&loweredSizes{
		payload: lower("spec.payload.maxBytes", &document.PayloadMaxBytes, int64(maxPayload(*document)), jobShare),
		result:  lower("spec.results.maxResultBytes", &document.MaxResultBytes, int64(maxResult(*document)), jobShare),
	})
	if document.QueueType == queueMemory {
		lower("spec.results.maxBytes", &document.ResultsMaxBytes, resultBounds(*document).MaxBytes, keptResultsShare)
	}
}

// controllerConfig returns the document's configuration, with its cache reduced to fit the memory
// limit.
func (m memoryBounds) controllerConfig(document runtimeconfig.Producer) delivery.ControllerConfig {
	config := controllerConfig(document)
	if m.Budget != nil {
		config.MemoryBytes = min(config.MemoryBytes, m.Share(cacheShare))
		config.MaxMemoryBytes = m.Share(cacheShare) + m.Share(overdraftShare)
	}
	return config
}

// throttled returns the counts of workpulling_memory_throttled_total.
func (s *sidecar) throttled() map[string]uint64 {
	counts := s.memory.Throttled()
	ctx, cancel := context.WithTimeout(context.Background(), probeTimeout)
	defer cancel()
	if stats, err := s.member.stats(ctx); err == nil {
		t := stats.Throttled
		counts["payloads"], counts["worker-window"], counts["results"], counts["retries"] = t.Reads, t.Windows, t.Results, t.Retries
	}
	return counts
}
