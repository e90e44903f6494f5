package intake_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/tracing/tracingtest"
	"github.com/workpulling/workpulling/sidecar/intake"
)

func tracedWorld(t *testing.T) (*world, *tracingtest.Collector) {
	t.Helper()
	collector := tracingtest.NewCollector(t)
	return newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		o.TracerProvider, p.CreditWait = collector.Provider(t), time.Minute
	}), collector
}

func TestEachEventOfARequestJoinsItsOwnTrace(t *testing.T) {
	event := func(id, extension string) string {
		return fmt.Sprintf(`{"specversion":"1.0","id":%q,"source":"/s","type":"t","data":1%s}`, id, extension)
	}
	events := []string{
		event("a", `,"traceparent":"`+tracingtest.Traceparent(2)+`"`), event("b", `,"traceparent":"`+tracingtest.Traceparent(3)+`"`),
		event("c", ""), event(" ", ""),
	}
	for kind, body := range map[string]string{
		"application/cloudevents-batch+json": "[" + strings.Join(events, ",") + "]",
		"application/x-ndjson":               strings.Join(events, "\n"),
	} {
		t.Run(kind, func(t *testing.T) {
			w, collector := tracedWorld(t)
			w.send("POST", jobs, body, "Content-Type", kind, "Traceparent", tracingtest.Traceparent(1))
			collector.Expect(t, "caller 2 > submit orders", "caller 3 > submit orders", "caller 1 > submit orders", "caller 1 > submit orders !invalid")
		})
	}
}

// The contexts share a span id, as they do when a person edits the trace id of an example.
func TestEventLinksToTheTraceOfItsRequest(t *testing.T) {
	const spanID = "00f067aa0ba902b7"
	eventTrace := strings.Repeat("1", 32)
	own, request := "00-"+eventTrace+"-"+spanID+"-01", "00-"+strings.Repeat("2", 32)+"-"+spanID+"-01"
	event := `{"specversion":"1.0","id":"a","source":"/s","type":"t","data":1,"traceparent":"` + own + `"}`
	for mode, c := range map[string]struct {
		body    string
		headers []string
	}{
		"binary":     {"1", []string{"Ce-Specversion", "1.0", "Ce-Id", "a", "Ce-Source", "/s", "Ce-Type", "t", "Ce-Traceparent", own}},
		"structured": {event, []string{"Content-Type", "application/cloudevents+json"}},
		"batch":      {"[" + event + "]", []string{"Content-Type", "application/cloudevents-batch+json"}},
		"lines":      {event, []string{"Content-Type", "application/x-ndjson"}},
	} {
		t.Run(mode, func(t *testing.T) {
			w, collector := tracedWorld(t)
			w.send("POST", jobs, c.body, append(c.headers, "Traceparent", request)...)
			if span := collector.Await(t, 1)[0]; span.TraceID != eventTrace || !slices.Equal(span.Links, []string{spanID}) {
				t.Errorf("the span is in trace %s and links to %q", span.TraceID, span.Links)
			}
		})
	}
}

func TestSubmitSpanShowsTheAnswerThatTheCallerGot(t *testing.T) {
	w, collector := tracedWorld(t)
	send := func(caller byte, key, body string) {
		w.send("POST", jobs, body, "Idempotency-Key", key, "Traceparent", tracingtest.Traceparent(caller))
	}
	send(1, "a", "one")
	send(2, "a", "two")
	w.send("POST", jobs, "one", "Ce-Specversion", "1.0", "Ce-Id", "e", "Ce-Source", "/s", "Ce-Type", "t", "Ce-Traceparent", tracingtest.Traceparent(3))
	w.producer.SetIntake(delivery.SetIntake{})
	send(4, "a", "one") // the flow refuses it, and the intake finds that it is a repeat
	send(5, "b", "one")
	collector.Expect(t, "caller 1 > submit orders", "caller 2 > submit orders !id-reused", "caller 3 > submit orders",
		"caller 4 > submit orders", "caller 5 > submit orders !suspended")
}
