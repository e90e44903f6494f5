// Package tracingtest provides an OTLP receiver on loopback sockets for tests.
package tracingtest

import (
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracegrpc"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"
	collectorpb "go.opentelemetry.io/proto/otlp/collector/trace/v1"
	commonpb "go.opentelemetry.io/proto/otlp/common/v1"
	tracepb "go.opentelemetry.io/proto/otlp/trace/v1"
	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/workpulling/workpulling/internal/testkit"
)

// Traceparent returns a sampled context whose trace id and span id are both n, from 1 to 9. Expect
// shows it as "caller n".
func Traceparent(n byte) string { return fmt.Sprintf("00-%032x-%016x-01", n, n) }

// Span is a received span. Ids are in hex.
type Span struct {
	Name, Kind, TraceID, ID, Parent string
	Links                           []string
	Start, End                      time.Time
	Failed                          bool
	Attributes, Resource            map[string]string
	// Authorization is the header of that name in the export request.
	Authorization string
	// Text is everything that was sent about the span.
	Text string
}

// Collector receives spans over OTLP.
type Collector struct {
	collectorpb.UnimplementedTraceServiceServer
	// GRPC and HTTP are the endpoints' URLs.
	GRPC, HTTP string

	mu    sync.Mutex
	spans []Span
}

// NewCollector serves until the test ends.
func NewCollector(t testing.TB) *Collector {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	c, server, mux := &Collector{}, grpc.NewServer(), http.NewServeMux()
	collectorpb.RegisterTraceServiceServer(server, c)
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(server.Stop)
	mux.HandleFunc("POST /v1/traces", func(w http.ResponseWriter, r *http.Request) {
		var request collectorpb.ExportTraceServiceRequest
		if body, err := io.ReadAll(r.Body); err != nil || proto.Unmarshal(body, &request) != nil {
			w.WriteHeader(http.StatusBadRequest)
			return
		}
		c.add(&request, r.Header.Get("Authorization"))
	})
	web := httptest.NewServer(mux)
	t.Cleanup(web.Close)
	c.GRPC, c.HTTP = "http://"+listener.Addr().String(), web.URL
	return c
}

// Export implements the gRPC service.
func (c *Collector) Export(ctx context.Context, request *collectorpb.ExportTraceServiceRequest) (*collectorpb.ExportTraceServiceResponse, error) {
	c.add(request, append(metadata.ValueFromIncomingContext(ctx, "authorization"), "")[0])
	return &collectorpb.ExportTraceServiceResponse{}, nil
}

func (c *Collector) add(request *collectorpb.ExportTraceServiceRequest, authorization string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, resource := range request.GetResourceSpans() {
		for _, scope := range resource.GetScopeSpans() {
			for _, s := range scope.GetSpans() {
				span := Span{
					Name: s.GetName(), Kind: s.GetKind().String(), Authorization: authorization, Text: s.String(),
					TraceID: hex.EncodeToString(s.GetTraceId()), ID: hex.EncodeToString(s.GetSpanId()), Parent: hex.EncodeToString(s.GetParentSpanId()),
					Start: time.Unix(0, int64(s.GetStartTimeUnixNano())), End: time.Unix(0, int64(s.GetEndTimeUnixNano())),
					Failed:     s.GetStatus().GetCode() == tracepb.Status_STATUS_CODE_ERROR,
					Attributes: texts(s.GetAttributes()), Resource: texts(resource.GetResource().GetAttributes()),
				}
				for _, link := range s.GetLinks() {
					span.Links = append(span.Links, hex.EncodeToString(link.GetSpanId()))
				}
				c.spans = append(c.spans, span)
			}
		}
	}
}

func texts(attributes []*commonpb.KeyValue) map[string]string {
	out := map[string]string{}
	for _, a := range attributes {
		switch value := a.GetValue().GetValue().(type) {
		case *commonpb.AnyValue_IntValue:
			out[a.GetKey()] = fmt.Sprint(value.IntValue)
		case *commonpb.AnyValue_BoolValue:
			out[a.GetKey()] = fmt.Sprint(value.BoolValue)
		default:
			out[a.GetKey()] = a.GetValue().GetStringValue()
		}
	}
	return out
}

// Provider returns an SDK that exports to c without much delay, until the test ends.
func (c *Collector) Provider(t testing.TB) trace.TracerProvider {
	t.Helper()
	exporter, err := otlptracegrpc.New(t.Context(), otlptracegrpc.WithEndpointURL(c.GRPC))
	if err != nil {
		t.Fatal(err)
	}
	provider := sdktrace.NewTracerProvider(sdktrace.WithBatcher(exporter, sdktrace.WithBatchTimeout(5*time.Millisecond)))
	t.Cleanup(func() { _ = provider.Shutdown(context.Background()) })
	return provider
}

// Spans returns what has arrived.
func (c *Collector) Spans() []Span {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.spans)
}

// Named returns the first span with a name, or the zero Span.
func (c *Collector) Named(name string) Span {
	for _, span := range c.Spans() {
		if span.Name == name {
			return span
		}
	}
	return Span{}
}

// Expect waits for as many spans as want has lines, and compares them in any order. A line is the
// path from the root to a span, with the numbers of attempts and the types of errors, as in
// "caller 1 > submit jobs > process jobs #2 !nacked".
func (c *Collector) Expect(t testing.TB, want ...string) {
	t.Helper()
	defer func() { // also when the wait fails
		t.Helper()
		if diff := cmp.Diff(slices.Sorted(slices.Values(want)), paths(c.Spans())); diff != "" {
			t.Errorf("spans (-want +got):\n%s", diff)
		}
	}()
	c.Await(t, len(want))
}

// Await returns the spans once at least n have arrived.
func (c *Collector) Await(t testing.TB, n int) []Span {
	t.Helper()
	testkit.Eventually(t, "all spans are exported", func() bool { return len(c.Spans()) >= n })
	return c.Spans()
}

func paths(spans []Span) []string {
	var path func(s Span) string
	path = func(s Span) string {
		text := s.Name
		if attempt := s.Attributes["messaging.workpulling.attempt"]; attempt != "" {
			text += " #" + attempt
		}
		if s.Failed {
			text += " !" + s.Attributes["error.type"]
		}
		at := slices.IndexFunc(spans, func(p Span) bool { return p.TraceID == s.TraceID && p.ID == s.Parent })
		switch {
		case s.Parent == "":
			return text
		case at >= 0:
			return path(spans[at]) + " > " + text
		case s.TraceID[16:] == s.Parent:
			return "caller " + s.Parent[15:] + " > " + text
		default:
			return "missing span > " + text
		}
	}
	var out []string
	for _, s := range spans {
		out = append(out, path(s))
	}
	slices.Sort(out)
	return out
}
