package intake_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"

	"github.com/getkin/kin-openapi/openapi3"
	"github.com/getkin/kin-openapi/openapi3filter"
	"github.com/getkin/kin-openapi/routers"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// description is docs/reference/intake-openapi.yaml, and what of it was seen.
type description struct {
	document *openapi3.T
	mu       sync.Mutex
	seen     map[string]bool // "POST /path 201"
}

func loadDescription(t *testing.T) *description {
	t.Helper()
	document, err := openapi3.NewLoader().LoadFromFile("../../docs/reference/intake-openapi.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if err := document.Validate(t.Context()); err != nil {
		t.Fatal(err)
	}
	return &description{document: document, seen: map[string]bool{}}
}

// lateBody is a header with which watch fails the reading of a body, as the server's deadline does.
const lateBody = "Test-Late-Body"

// watch holds every answer of a handler against the description.
func (d *description) watch(t *testing.T, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get(lateBody) != "" {
			r.Body = io.NopCloser(iotest.ErrReader(os.ErrDeadlineExceeded))
		}
		recorder := httptest.NewRecorder()
		next.ServeHTTP(recorder, r)
		d.check(t, r, recorder)
		maps.Copy(w.Header(), recorder.Header())
		w.WriteHeader(recorder.Code)
		_, _ = w.Write(recorder.Body.Bytes())
	})
}

// check finds the operation by the pattern that took the request, so that the paths of both are compared as well.
func (d *description) check(t *testing.T, r *http.Request, answer *httptest.ResponseRecorder) {
	t.Helper()
	name := fmt.Sprintf("%s %d", r.Pattern, answer.Code)
	method, path, _ := strings.Cut(r.Pattern, " ")
	item := d.document.Paths.Value(path)
	if item == nil || item.GetOperation(method) == nil {
		t.Errorf("%s is not described", r.Pattern)
		return
	}
	d.mu.Lock()
	d.seen[name] = true
	d.mu.Unlock()
	input := &openapi3filter.ResponseValidationInput{
		RequestValidationInput: &openapi3filter.RequestValidationInput{
			Request: r,
			Route:   &routers.Route{Spec: d.document, Path: path, PathItem: item, Method: method, Operation: item.GetOperation(method)},
		},
		Status: answer.Code, Header: answer.Header(), Body: io.NopCloser(bytes.NewReader(answer.Body.Bytes())),
		Options: &openapi3filter.Options{IncludeResponseStatus: true, ExcludeResponseBody: !strings.Contains(answer.Header().Get("Content-Type"), "json") || isStream(answer)},
	}
	if err := openapi3filter.ValidateResponse(context.Background(), input); err != nil {
		t.Errorf("%s: %v\n%s", name, err, answer.Body)
	}
	if isStream(answer) {
		d.checkLines(t, answer.Body.Bytes())
	}
}

func isStream(answer *httptest.ResponseRecorder) bool {
	return answer.Header().Get("Content-Type") == ndjson
}

// checkLines holds the lines of a stream against their schema, which the description of a stream cannot name.
func (d *description) checkLines(t *testing.T, body []byte) {
	t.Helper()
	schema := d.document.Components.Schemas["LineOutcome"].Value
	for line := range bytes.Lines(body) {
		var value any
		reply{body: string(line)}.json(t, &value)
		if err := schema.VisitJSON(value, openapi3.EnableJSONSchema2020()); err != nil {
			t.Errorf("%v\n%s", err, line)
		}
	}
}

// requireAll fails the test for every status that is described and was not seen.
func (d *description) requireAll(t *testing.T) {
	t.Helper()
	for path, item := range d.document.Paths.Map() {
		for method, operation := range item.Operations() {
			for _, status := range slices.Sorted(maps.Keys(operation.Responses.Map())) {
				if name := method + " " + path + " " + status; !d.seen[name] {
					t.Errorf("%s is described, and was never answered", name)
				}
			}
		}
	}
}

// The handler answers what its description says, and all of it.
func TestOpenAPIDescribesTheHandler(t *testing.T) {
	d := loadDescription(t)
	g := newGraveyard(t, 3, func(p *endpoint.ProducerOptions, _ *intake.Options) { p.OrphanAge = 1 })
	g.server.Config.Handler = d.watch(t, g.server.Config.Handler)
	fill := func(path, flow string) string {
		return strings.NewReplacer("{flow}", flow, "{id}", "some", "{batch}", "some", "{sequence}", "1").Replace(path) + "?all=true"
	}
	requests := func(flow string) (list [][2]string) {
		for _, path := range slices.Sorted(maps.Keys(d.document.Paths.Map())) {
			for method := range d.document.Paths.Value(path).Operations() {
				list = append(list, [2]string{method, fill(path, flow)})
			}
		}
		return list
	}
	for _, r := range requests("other") {
		g.send(r[0], r[1], "") // 404
	}
	for _, r := range requests("orders") {
		g.send(r[0], r[1], "", "Authorization", "") // 401
		g.tokens.Refuse(&transport.Refusal{Label: transport.LabelForbidden, Reason: "may not"})
		g.send(r[0], r[1], "") // 403
		g.tokens.Refuse(io.ErrUnexpectedEOF)
		g.send(r[0], r[1], "") // 503
		g.tokens.Refuse(nil)
	}
	for _, r := range requests("orders") {
		if r[0] != http.MethodGet {
			g.send(r[0], r[1], "x", lateBody, "true") // 408
			g.send(r[0], strings.TrimSuffix(r[1], "?all=true"), "x", lateBody, "true")
		}
	}
	broken := g.options
	broken.Producer = func() (*endpoint.Producer, error) { panic("a bug") }
	g.server.Config.Handler = d.watch(t, intake.New(broken).Handler())
	for _, r := range requests("orders") {
		got := g.send(r[0], r[1], "x", "Idempotency-Key", "k")
		needsProducer := !strings.Contains(r[1], "port?") && !strings.Contains(r[1], "/schedules/")
		if needsProducer && got.status != 500 {
			t.Errorf("%v: %d", r, got.status)
		}
	}
	broken.Producer = func() (*endpoint.Producer, error) { return nil, errors.ErrUnsupported }
	g.server.Config.Handler = d.watch(t, intake.New(broken).Handler())
	for path, item := range d.document.Paths.Map() {
		for method, operation := range item.Operations() {
			if operation.Responses.Status(501) != nil {
				g.send(method, fill(path, "orders"), "x", "Idempotency-Key", "k")
			}
		}
	}
	g.server.Config.Handler = d.watch(t, intake.New(g.options).Handler())
	g.queue.inject(faults{damaged: true})
	g.send("GET", letters+"/1/payload", "")
	if got := g.send("POST", letters+"/1/redrive", ""); got.status != 410 {
		t.Errorf("redrive of a damaged job: %d %s", got.status, got.body)
	}
	g.queue.inject(faults{})
	crowded := g.options
	crowded.ReserveWait = func(int64) (func(), bool) { return nil, false }
	g.server.Config.Handler = d.watch(t, intake.New(crowded).Handler())
	for range 2 { // the second gets 429
		g.send("GET", jobs+"/k?wait=confirmed", "")
	}
	g.server.Config.Handler = d.watch(t, intake.New(g.options).Handler())
	d.lookAround(g)
	d.submitEverything(t, g)
	d.backUp(t, g)
	operateJobs(t, func(h http.Handler) http.Handler { return d.watch(t, h) })
	operateBatches(t, func(h http.Handler) http.Handler { return d.watch(t, h) })
	search(t, func(h http.Handler) http.Handler { return d.watch(t, h) })
	d.runSchedules(t, g)
	d.requireAll(t)
}

// lookAround visits what there is besides submitting.
func (d *description) lookAround(g *graveyard) {
	g.send("GET", jobs+"/"+url.PathEscape("/s|a0"), "")
	g.send("GET", jobs+"/%00", "")
	g.send("GET", letters+"?limit=2", "")
	g.send("GET", letters+"?limit=x", "")
	one := letters + "/1"
	g.send("GET", one, "")
	g.send("GET", one+"/payload", "")
	for _, path := range []string{letters + "/0", letters + "/0/payload"} {
		g.send("GET", path, "")
	}
	g.healed.Store(true)
	g.send("POST", one+"/redrive", `{"reason":"repaired"}`)
	g.send("POST", letters+"/0/redrive", "")
	g.send("DELETE", letters+"/2", "")
	g.send("DELETE", letters+"/0", "")
	g.send("POST", letters+"/redrive?reason=broken&limit=1", "")
	g.send("POST", letters+"/drop?reason=unknown&limit=1", "")
	g.send("POST", letters+"/redrive", "")
	g.send("POST", letters+"/drop", "")
	g.healed.Store(false)
	job := protocol.Job{MessageID: "orphan", Payload: []byte("x")}
	receipt, err := g.producer.Submit(g.t.Context(), job, endpoint.Digest(job))
	if err != nil {
		g.t.Fatal(err)
	}
	orphans := "/v1/flows/orders/orphans"
	g.send("GET", orphans, "")
	g.send("GET", orphans+"?limit=x", "")
	accept := fmt.Sprintf("%s/%d/accept", orphans, receipt.StoreSeq)
	g.send("POST", accept, "x", lateBody, "true")
	g.send("POST", accept, "")
	g.send("POST", orphans+"/x/accept", "")
	g.send("GET", "/v1/flows/orders/audit?limit=1", "")
	g.send("GET", "/v1/flows/orders/audit?limit=x", "")
}

// submitEverything submits in every way, with every end.
func (d *description) submitEverything(t *testing.T, g *graveyard) {
	t.Helper()
	batch := []string{"Content-Type", "application/cloudevents-batch+json"}
	bad := eventLine("1", "x") + ",{}," + eventLine("n", strings.Repeat("x", 2000))
	g.send("POST", jobs, "x", "Idempotency-Key", "k")
	g.send("POST", jobs, "x", "Idempotency-Key", "k")
	g.send("POST", jobs, "y", "Idempotency-Key", "k")
	g.send("POST", jobs, "x")
	g.send("POST", jobs, strings.Repeat("x", 2000), "Idempotency-Key", "l")
	g.send("POST", jobs, "x", "Content-Encoding", "gzip")
	g.send("POST", jobs+"?wait=confirmed", "x", "Idempotency-Key", "a")
	g.send("POST", jobs, "["+eventLine("1", "x")+"]", batch...)
	g.send("POST", jobs, "["+bad+"]", batch...)
	g.send("POST", jobs+"?wait=confirmed", strings.ReplaceAll(bad, "},{", "}\n{")+"\nx\n", "Content-Type", ndjson)

	full := newFullWorld(t)
	full.server.Config.Handler = d.watch(t, full.server.Config.Handler)
	full.send("POST", jobs, "x", "Idempotency-Key", "4")
	full.send("POST", jobs, "["+eventLine("1", "x")+"]", batch...)
	full.send("POST", jobs+"?wait=confirmed&timeout=10ms", "x", "Idempotency-Key", "3")
	full.producer.SetIntake(delivery.SetIntake{Dispatch: true})
	full.send("POST", jobs, "x", "Idempotency-Key", "5")

	fleeting := newWorld(t, func(_ *endpoint.ProducerOptions, o *intake.Options) { o.Volatile = true })
	fleeting.server.Config.Handler = d.watch(t, fleeting.server.Config.Handler)
	fleeting.send("POST", jobs, "x", "Idempotency-Key", "k")
}
