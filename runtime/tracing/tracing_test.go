package tracing_test

import (
	"context"
	"fmt"
	"maps"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/tracing"
	"github.com/workpulling/workpulling/runtime/tracing/tracingtest"
)

type headers = map[string]string

func job(h headers) protocol.Job {
	return protocol.Job{MessageID: "id", Headers: h, Payload: []byte("payload")}
}

func spanID(n byte) string { return fmt.Sprintf("%016x", n) }

func TestSubmitChoosesItsParentAndLinksTheRest(t *testing.T) {
	one, two, three := tracingtest.Traceparent(1), tracingtest.Traceparent(2), tracingtest.Traceparent(3)
	laterInOne := fmt.Sprintf("00-%032x-%s-01", 1, spanID(7))
	sameSpanInTwo := fmt.Sprintf("00-%032x-%s-01", 2, spanID(1))
	type result struct {
		Parent string
		Links  []string
	}
	for name, c := range map[string]struct {
		headers headers
		ambient string
		want    result
	}{
		"no context":            {},
		"malformed header":      {headers: headers{"traceparent": "00-nonsense"}},
		"header":                {headers: headers{"traceparent": one}, ambient: one, want: result{Parent: spanID(1)}},
		"extension":             {headers: headers{"ce-traceparent": one}, want: result{Parent: spanID(1)}},
		"stream or caller":      {ambient: one, want: result{Parent: spanID(1)}},
		"header before stream":  {headers{"traceparent": one}, two, result{spanID(1), []string{spanID(2)}}},
		"event in a batch":      {headers{"ce-traceparent": one, "traceparent": two}, two, result{spanID(1), []string{spanID(2)}}},
		"all differ":            {headers{"ce-traceparent": one, "traceparent": two}, three, result{spanID(1), []string{spanID(2), spanID(3)}}},
		"later hop of an event": {headers{"ce-traceparent": one, "traceparent": laterInOne}, laterInOne, result{spanID(7), []string{spanID(1)}}},
		"one span id in two traces": {
			headers{"ce-traceparent": one, "traceparent": sameSpanInTwo}, sameSpanInTwo, result{spanID(1), []string{spanID(1)}},
		},
		"malformed extension": {headers: headers{"ce-traceparent": "x", "traceparent": two}, want: result{Parent: spanID(2)}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			collector := tracingtest.NewCollector(t)
			_, span := tracing.New(collector.Provider(t), "orders").Submit(tracing.WithRemote(t.Context(), c.ambient, ""), job(c.headers))
			span.Stored(protocol.Stored{Verdict: protocol.StoredNew})
			got := collector.Await(t, 1)[0]
			if diff := cmp.Diff(c.want, result{got.Parent, got.Links}); diff != "" {
				t.Error(diff)
			}
		})
	}
}

func TestSpansFollowTheMessagingConventions(t *testing.T) {
	collector := tracingtest.NewCollector(t)
	tracer := tracing.New(collector.Provider(t), "orders")
	stored, submission := tracer.Submit(t.Context(), job(headers{"traceparent": tracingtest.Traceparent(1), "tracestate": "vendor=x"}))
	submission.Stored(protocol.Stored{StoreSeq: 7, Verdict: protocol.StoredNew})
	_, handled, attempt := tracer.Process(t.Context(), protocol.Delivery{StoreSeq: 7, Attempt: 1, Job: stored})
	attempt.End(protocol.Rejected)
	tracer.Fail(tracing.Failure{MessageID: "id", Sequence: 7, At: time.Now()}, stored.Headers)

	got := map[string]headers{}
	for _, span := range collector.Await(t, 4) {
		got[span.Name+" "+span.Kind] = span.Attributes
	}
	with := func(more headers) headers {
		maps.Copy(more, headers{
			"messaging.system": "workpulling", "messaging.destination.name": "orders", "messaging.message.id": "id", "messaging.workpulling.sequence": "7",
		})
		return more
	}
	want := map[string]headers{
		"submit orders SPAN_KIND_PRODUCER": with(headers{
			"messaging.operation.name": "submit", "messaging.operation.type": "send", "messaging.workpulling.duplicate": "false",
		}),
		"wait orders SPAN_KIND_INTERNAL": with(headers{
			"messaging.operation.name": "wait", "messaging.workpulling.attempt": "1", "messaging.workpulling.redelivered": "false",
		}),
		"process orders SPAN_KIND_CONSUMER": with(headers{
			"messaging.operation.name": "process", "messaging.operation.type": "process", "error.type": "rejected",
			"messaging.workpulling.attempt": "1", "messaging.workpulling.redelivered": "false", "messaging.workpulling.outcome": "rejected",
		}),
		"dead-letter orders SPAN_KIND_CLIENT": with(headers{
			"messaging.operation.name": "dead-letter", "messaging.operation.type": "settle", "error.type": "dead-lettered",
		}),
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}

	submit, wait, process := collector.Named("submit orders"), collector.Named("wait orders"), collector.Named("process orders")
	if !wait.Start.Equal(submit.Start.Truncate(time.Microsecond)) || !wait.End.Equal(process.Start) {
		t.Errorf("the wait lasts from %v to %v, want from %v to %v", wait.Start, wait.End, submit.Start, process.Start)
	}
	if diff := cmp.Diff([]string{submit.ID}, process.Links); diff != "" {
		t.Errorf("links of the attempt: %s", diff)
	}
	wantHeaders := headers{"traceparent": "00-" + process.TraceID + "-" + process.ID + "-01", "tracestate": "vendor=x"}
	if diff := cmp.Diff(wantHeaders, handled.Job.Headers); diff != "" {
		t.Errorf("the handler's headers: %s", diff)
	}
}

func TestEachStartOfAttemptOneHasAWaitFromTheSubmission(t *testing.T) {
	collector := tracingtest.NewCollector(t)
	tracer := tracing.New(collector.Provider(t), "orders")
	stored, _ := tracer.Submit(t.Context(), job(nil))
	for _, redelivered := range []bool{false, true} {
		tracer.Process(t.Context(), protocol.Delivery{Attempt: 1, Redelivered: redelivered, Job: stored})
	}
	waits := collector.Await(t, 2)
	if first, again := waits[0], waits[1]; !again.Start.Equal(first.Start) || again.Attributes["messaging.workpulling.redelivered"] != "true" {
		t.Errorf("the waits are %+v", waits)
	}
}

func TestWaitIsNotNegativeWhenTheProducersClockIsAhead(t *testing.T) {
	collector := tracingtest.NewCollector(t)
	ahead := headers{"traceparent": tracingtest.Traceparent(1), "tracestate": fmt.Sprint("workpulling=", time.Now().Add(time.Hour).UnixMicro())}
	tracing.New(collector.Provider(t), "orders").Process(t.Context(), protocol.Delivery{Attempt: 1, Job: job(ahead)})
	if wait := collector.Await(t, 1)[0]; !wait.Start.Equal(wait.End) {
		t.Errorf("the wait lasts %v, want 0", wait.End.Sub(wait.Start))
	}
}

func TestDecisionNotToSampleReachesTheHandler(t *testing.T) {
	producer := tracing.New(sdktrace.NewTracerProvider(sdktrace.WithSampler(sdktrace.NeverSample())), "orders")
	stored, _ := producer.Submit(t.Context(), job(nil))
	_, handled, _ := tracing.New(sdktrace.NewTracerProvider(), "orders").Process(t.Context(), protocol.Delivery{Attempt: 1, Job: stored})
	if got := handled.Job.Headers["traceparent"]; !strings.HasSuffix(got, "-00") {
		t.Errorf("traceparent is %q, want one that is not sampled", got)
	}
}

func TestInvalidIDDoesNotFailTheExport(t *testing.T) {
	collector := tracingtest.NewCollector(t)
	_, span := tracing.New(collector.Provider(t), "").Submit(t.Context(), protocol.Job{MessageID: "\xff"})
	span.Refused(protocol.RefusedInvalid)
	collector.Expect(t, "submit !invalid")
}

// filled returns headers that leave room for so many more headers and bytes.
func filled(count, size int) headers {
	h, used := headers{}, len("fill")
	for n := range protocol.MaxHeaders - count - 1 {
		h[strconv.Itoa(n)] = ""
		used += len(strconv.Itoa(n))
	}
	h["fill"] = strings.Repeat("x", protocol.MaxHeaderBytes-size-used)
	return h
}

func TestContextIsStoredAsFarAsTheHeadersHaveRoom(t *testing.T) {
	const parentBytes = len("traceparent") + 55
	tracer := tracing.New(sdktrace.NewTracerProvider(), "orders")
	for _, c := range []struct{ count, size, added int }{
		{2, 200, 2}, {1, 200, 1}, {0, 200, 0}, {2, parentBytes, 1}, {2, parentBytes - 1, 0},
	} {
		before := filled(c.count, c.size)
		stored, _ := tracer.Submit(t.Context(), job(before))
		if added := len(stored.Headers) - len(before); added != c.added || stored.Validate(0) != nil {
			t.Errorf("%+v: %d headers were added; validation: %v", c, added, stored.Validate(0))
		}
	}
}

func FuzzTracingKeepsValidityAndDigest(f *testing.F) {
	one := tracingtest.Traceparent(1)
	f.Add(one, "a=b,workpulling=9223372036854775807", tracingtest.Traceparent(2), "workpulling=-1", uint16(300))
	f.Add("", "\n", one, "a", uint16(70))
	f.Add("00-"+one, "", "", "", uint16(0))
	tracer := tracing.New(sdktrace.NewTracerProvider(), "orders")
	f.Fuzz(func(t *testing.T, parent, state, eventParent, eventState string, room uint16) {
		h := filled(4, int(room%1000))
		maps.Copy(h, headers{"traceparent": parent, "tracestate": state, "ce-traceparent": eventParent, "ce-tracestate": eventState})
		submitted, original := job(h), maps.Clone(h)
		stored, _ := tracer.Submit(context.Background(), submitted)
		_, handled, _ := tracer.Process(context.Background(), protocol.Delivery{Attempt: 1, Job: stored})
		if !maps.Equal(h, original) {
			t.Error("the submitter's headers were modified")
		}
		for _, traced := range []protocol.Job{stored, handled.Job} {
			if (traced.Validate(0) == nil) != (submitted.Validate(0) == nil) || endpoint.Digest(traced) != endpoint.Digest(submitted) {
				t.Errorf("validity or digest changed; validation: %v", traced.Validate(0))
			}
			if traced.Headers["ce-traceparent"] != eventParent || traced.Headers["ce-tracestate"] != eventState {
				t.Error("the event's extension changed")
			}
		}
	})
}
