package intake_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/queue/queuetest"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/runtime/transport/transporttest"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// roles are the verbs of each user, whose token is its name. The producers' own account has them all.
type roles map[string][]string

var users = roles{
	"alice": {"create", "get"}, "bob": {"create", "get"}, "blind": {"create"}, "web": {"create"},
	"keeper": {"create", "get", "list", "update", "delete", "read", "export", "import"},
	"reader": {"read-result"}, "canceller": {"cancel"}, "payloads": {"read-payload"},
	"admin": transport.Verbs(), "pod": transport.Verbs(),
	"shop": {"create", "get", "browse", "share"}, "tasks": {"create", "get", "browse", "share"}, "person": {"create", "get", "browse"},
	"shop-before": {"create", "get"},
}

func (r roles) AuthenticateSubmitter(_ context.Context, user, verb string) (transport.Submitter, error) {
	if !slices.Contains(r[user], verb) {
		return transport.Submitter{}, &transport.Refusal{Label: transport.LabelForbidden, Reason: user + " may not " + verb}
	}
	// The token "shop-before" is that of shop before it joined the app.
	return transport.Submitter{
		Subject: strings.TrimSuffix(user, "-before"), App: slices.Contains(r[user], "share"), Member: user == "pod" && (verb == "create" || verb == "get"),
	}, nil
}

// newJobWorld keeps results of up to 10 bytes. A job's payload tells its handler what to do.
func newJobWorld(t *testing.T, edit func(*intake.Options)) *world {
	t.Helper()
	w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Config.MaxResultBytes, p.Results = 10, queue.ResultBounds{MaxAge: time.Hour, MaxBytes: 1 << 20}
		o.Authorizer = users
		if edit != nil {
			edit(o)
		}
	})
	ended := t.Context().Done()
	w.work(func(_ context.Context, d protocol.Delivery) endpoint.Result {
		result := endpoint.Result{Outcome: protocol.Confirmed}
		result.Output = &protocol.Output{ContentType: "text/html", Body: d.Job.Payload, Size: int64(len(d.Job.Payload))}
		switch string(d.Job.Payload) {
		case "secret\xff":
			result.Outcome, result.Reason = protocol.Rejected, "broken"
		case "hang":
			<-ended
		}
		return result
	})
	return w
}

// step is a request such as "GET jobs/k Header:value", and the status and part of its answer. A
// submission's body is its last word, and an answer must not have a part that starts with "!".
type step struct {
	user, request string
	status        int
	says          string
}

func play(t *testing.T, handler http.Handler, steps ...step) (last *httptest.ResponseRecorder) {
	t.Helper()
	for _, s := range steps {
		words := strings.Fields(s.request)
		r := httptest.NewRequest(words[0], "/v1/flows/orders/"+words[1], strings.NewReader(""))
		if body := words[len(words)-1]; len(words) > 2 {
			r = httptest.NewRequest(words[0], "/v1/flows/orders/"+words[1], strings.NewReader(body))
			for _, header := range words[2 : len(words)-1] {
				name, value, _ := strings.Cut(header, ":")
				r.Header.Set(name, value)
			}
		}
		if r.RemoteAddr = "127.0.0.1:1"; s.user != "" {
			r.Header.Set("Authorization", "Bearer "+s.user)
		}
		last = httptest.NewRecorder()
		handler.ServeHTTP(last, r)
		part, absent := strings.CutPrefix(s.says, "!")
		answer := strings.ReplaceAll(last.Body.String(), "\ufffd", `\ufffd`) // Go 1.27 does not escape it
		if last.Code != s.status || strings.Contains(answer, part) == absent {
			t.Errorf("%s as %q: got %d %s, want %d with %s", s.request, s.user, last.Code, last.Body, s.status, s.says)
		}
	}
	return last
}

// Starts of submissions, to be followed by an id and a payload.
const (
	later  = "POST jobs Workpulling-Delay:1h Idempotency-Key:"
	awaits = "POST jobs?wait=confirmed Idempotency-Key:"
	event  = "POST jobs Workpulling-Delay:1h Ce-Specversion:1.0 Ce-Source:s Ce-Type:t Ce-Id:"
)

func TestJobOperations(t *testing.T) { operateJobs(t, func(h http.Handler) http.Handler { return h }) }

// operateJobs gets every answer of the operations on jobs from handlers that wrap has wrapped.
func operateJobs(t *testing.T, wrap func(http.Handler) http.Handler) {
	t.Helper()
	w := newJobWorld(t, nil)
	h := wrap(w.server.Config.Handler)
	result := play(t, h, []step{
		{"admin", "GET capabilities", 200, `"scheduling"`},
		{"alice", "GET tasks", 200, `{"tasks":[],"others":true}`},
		{"admin", later + "a Workpulling-Key:t1 Workpulling-Priority:low one", 201, ""},
		{"admin", later + "b Workpulling-Key:t1 two", 201, ""},
		{"admin", later + "c Workpulling-Key:t2 three", 201, ""},
		{"admin", later + "d four", 201, ""},
		{"admin", "GET jobs/a", 200, `"state":"stored","phase":"scheduled","attempts":0,"key":"t1","priority":"low","notBefore"`},
		{"admin", "GET jobs?state=scheduled&key=t1&limit=1", 200, `}],"next":1}`},
		{"admin", "GET jobs?key=t1&after=1", 200, `{"items":[{"id":"|admin|b"`},
		{"admin", "GET jobs?state=running", 200, `{"items":[]}`},
		{"admin", "GET jobs?state=asleep", 400, "asleep"},
		{"admin", "GET keys", 200, `{"key":"t1","waiting":2,"running":0}`},
		{"admin", "GET status", 200, `"state":"Running"`},
		{"admin", "GET counts", 200, `{"scheduled":4,"blocked":0,"runnable":0,"running":0,"deadLetters":0}`},
		{"admin", "GET counts?type=other", 200, `"scheduled":0`},
		{"admin", "GET counts?type=", 400, "type"},
		{"admin", "GET counts?key=t1", 400, "key"},
		{"admin", "POST jobs/a/retry", 204, ""},
		{"admin", "POST jobs/%00/retry", 400, "control"},
		{"admin", "POST jobs/nobody/retry", 404, "not-found"},
		{"admin", "GET keys?limit=0", 400, "limit"},
		{"admin", "GET jobs/a/payload", 200, "one"},
		{"admin", "GET jobs/a/result", 409, "not-finished"},
		{"admin", "GET jobs/a/result?wait=confirmed&timeout=1ms", 409, "not-finished"},
		{"admin", "GET jobs/a/result?wait&timeout=1h", 400, "at most 5m"},
		{"admin", "GET jobs/a/result?timeout=1s", 400, "needs wait"},
		{"admin", "GET jobs/%00/result", 400, "control"},
		{"admin", "GET jobs/%00/payload", 400, "control"},
		{"admin", "DELETE jobs/%00", 400, "control"},
		{"admin", "POST jobs/%00/run", 400, "control"},
		{"admin", "POST jobs/nobody/run", 404, "not-found"},
		{"admin", "POST jobs/%00/erase", 400, "control"},
		{"admin", "POST jobs/nobody/erase", 404, "not-found"},
		{"admin", "POST jobs/a/erase", 409, "not-finished"},

		{"admin", `DELETE jobs/b {"reason":"mistake"}`, 200, `"sequence":2,"state":"cancelled"}`},
		{"admin", "DELETE jobs/b", 200, `"state":"cancelled"`},
		{"admin", "GET audit", 200, "by admin: mistake"},
		{"admin", "GET jobs/b/result", 409, "problems/cancelled"},
		{"admin", "GET jobs/b/payload", 409, "already-finished"},
		{"admin", later + "b Workpulling-Key:t1 two", 200, `"state":"cancelled"`},

		{"admin", "POST jobs/cancel", 400, "all=true"},
		{"admin", "POST jobs/cancel?state=scheduled&key=", 400, "key"},
		{"admin", "POST jobs/cancel?state=scheduled&key=a;b", 400, "query"},
		{"admin", "POST jobs/cancel?state=scheduled&kye=t2", 400, "kye"},
		{"admin", "DELETE jobs?key=t2&all=true", 400, "either"},
		{"admin", "DELETE jobs?state=confirmed", 400, "confirmed"},
		{"admin", "DELETE jobs?key=t2", 200, `{"cancelled":1,"requested":0}`},

		{"admin", "POST jobs/retry?sequence=1&sequence=2&sequence=999", 200, `{"retried":0}`},
		{"admin", "POST retries?state=retrying", 200, `{"retried":0,"forbidden":0}`},
		{"admin", "POST jobs/retry", 400, "sequence"},
		{"admin", "POST jobs/retry?sequence=1&type=t", 400, "no other"},
		{"admin", "POST jobs/retry?sequence=", 400, "positive"},
		{"canceller", "POST jobs/retry?sequence=1", 403, "run"},

		{"admin", "POST jobs/a/run", 204, ""},
		{"admin", "GET jobs/a/result?wait", 200, "one"},
		{"admin", "GET jobs/a/result?wait=confirmed", 200, "one"},
		{"admin", "GET jobs/a/result?wait=succeeded", 200, "one"},
		{"admin", "POST jobs/a/run", 409, "already-finished"},
		{"admin", "POST jobs/a/retry", 409, "already-finished"},
		{"admin", "DELETE jobs/a", 409, "confirmed"},
		{"admin", `POST jobs/a/erase {"reason":"asked"}`, 204, ""},
		{"admin", "GET jobs/a/result", 410, "erased"},
		{"admin", "GET audit", 200, `"action":"erase"`},
		{"admin", "POST jobs/cancel?all=true", 200, `{"cancelled":1,"requested":0}`},
		{"admin", "GET jobs?state=cancelled&after=3", 200, `"id":"|admin|d"`},

		{"admin", awaits + "large 12345678901", 201, `"state":"confirmed"`},
		{"admin", "GET jobs/large/result", 410, "11 bytes"},
		{"admin", awaits + "bad secret\xff", 409, "broken"},
		{"admin", "GET jobs/bad/result", 409, "dead-lettered"},
		{"admin", "GET jobs/bad", 200, `"text":"secret\ufffd","base64":"c2VjcmV0/w=="`},
		{"admin", "DELETE jobs/bad", 409, "dead-lettered"},
		{"admin", "POST jobs/bad/erase", 409, "dead-lettered"},
		{"admin", awaits + "ok <b>", 201, `"result":"/v1/flows/orders/jobs/%7Cadmin%7Cok/result"`},
		{"admin", "GET jobs/%7Cadmin%7Cok/result", 200, "<b>"},
	}...)
	for name, want := range map[string]string{
		"Content-Type": "text/html", "X-Content-Type-Options": "nosniff", "Content-Disposition": "attachment", "Content-Security-Policy": "sandbox",
	} {
		if got := result.Header().Get(name); !strings.Contains(got, want) {
			t.Errorf("a result's %s is %q, want %q", name, got, want)
		}
	}

	play(t, h, step{"admin", "POST jobs Idempotency-Key:busy hang", 201, ""})
	w.until("the job runs", func() bool {
		return strings.Contains(play(t, h, step{"admin", "GET jobs/busy", 200, ""}).Body.String(), `"running":true`)
	})
	play(t, h, step{"admin", "DELETE jobs/busy", 202, `"state":"stored","cancelRequested":true`})

	w.producer.SetResultBounds(queue.ResultBounds{MaxAge: time.Nanosecond, MaxBytes: 1 << 20})
	play(t, h, step{"admin", "GET jobs/ok/result", 410, "result-expired"})
	w.producer.SetResultBounds(queue.ResultBounds{})
	play(t, h, step{"admin", "GET jobs/ok/result", 404, "results-off"}, step{"admin", awaits + "ok <b>", 200, "!result"})

	refusals := 0
	w = newJobWorld(t, func(o *intake.Options) { o.MemoryBytes, o.OnMemoryFull = 4, func() { refusals++ } })
	h = wrap(w.server.Config.Handler)
	play(t, h, step{"admin", awaits + "k 123", 201, ""})
	slow := slowReader{httptest.NewRecorder(), func() { play(t, h, step{"admin", "GET jobs/k/result", 429, "limits.memory"}) }}
	play(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { w.server.Config.Handler.ServeHTTP(slow, r) }),
		step{"admin", "GET jobs/k/result", 200, ""})
	if refusals != 1 {
		t.Errorf("%d refusals for memory were counted, want 1", refusals)
	}

	w = newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
		p.Queue, o.Authorizer = damagedQueue{queuetest.WithoutCapabilities(p.Queue)}, users
	})
	play(t, wrap(w.server.Config.Handler), []step{
		{"admin", "GET capabilities", 200, `{"capabilities":[]}`},
		{"admin", later + "k x", 501, "scheduling"},
		{"admin", "POST jobs Idempotency-Key:k x", 201, ""},
		{"admin", "GET jobs/k", 200, `"state":"stored"`},
		{"admin", "DELETE jobs/k", 501, "cancel"},
		{"admin", "GET jobs/k/payload", 410, "damaged"},
	}...)
}

// slowReader calls meanwhile before it takes a response's body.
type slowReader struct {
	http.ResponseWriter
	meanwhile func()
}

func (s slowReader) Write(p []byte) (int, error) {
	s.meanwhile()
	return len(p), nil
}

// damagedQueue has damaged payloads.
type damagedQueue struct{ queue.WorkQueue }

func (damagedQueue) ReadJobs(context.Context, []int64) ([]protocol.Job, error) {
	return nil, &queue.DamagedError{}
}

func TestSubmittersReachOnlyTheirOwnJobs(t *testing.T) {
	w := newJobWorld(t, nil)
	play(t, w.server.Config.Handler, []step{
		{"alice", event + "1 mine", 201, ""},
		{"bob", event + "1 mine", 200, `"new":false`},
		{"bob", "DELETE jobs/s|1", 403, "may not cancel"},
		{"keeper", "DELETE jobs/s|1", 403, "may not cancel"},
		{"keeper", "GET jobs/s|1/payload", 403, "may not read-payload"},
		{"keeper", "GET jobs", 403, "may not browse"},
		{"alice", "GET jobs/s|1/payload", 403, ""},
		{"alice", "POST jobs/s|1/run", 403, ""},
		{"alice", "DELETE jobs?all=true", 403, ""},
		{"admin", "POST jobs/s|1/run", 204, ""},
		{"alice", "GET jobs/1/result?source=s&wait=confirmed", 200, "mine"},
		{"reader", "GET jobs/s|1/result", 200, "mine"},
		{"bob", "GET jobs/s|1/result", 403, "may not read-result"},
		{"keeper", "GET jobs/s|1/result", 403, ""},
		{"canceller", "GET jobs/s|1/result", 403, ""},
		{"alice", "DELETE jobs/s|1", 409, "already-finished"},
		{"alice", "POST jobs/s|1/erase", 403, "may not erase"},
		{"keeper", "POST jobs/s|1/erase", 403, "may not erase"},

		{"blind", event + "2 mine", 201, ""},
		{"blind", "DELETE jobs/s|2", 200, "cancelled"},
		{"blind", "GET jobs/s|2/result", 409, "cancelled"},
		{"alice", event + "3 mine", 201, ""},
		{"reader", "DELETE jobs/s|3", 403, ""},
		{"alice", "DELETE jobs/s|3?force=true", 403, "may not cancel"},
		{"canceller", "DELETE jobs/s|3?force=yes", 400, "true or false"},
		{"canceller", "DELETE jobs?all=true&force=true", 400, "one job at a time"},
		{"canceller", "DELETE jobs/s|3", 200, "cancelled"},
		{"canceller", "DELETE jobs/s|3?force=true", 200, "cancelled"},

		// Another's id does not hide the caller's own key.
		{"bob", later + "s|1 his", 201, ""},
		{"bob", "DELETE jobs/s|1", 200, `"id":"|bob|s|1"`},

		// Only a caller who may look jobs up can tell an unknown id from another's.
		{"bob", "DELETE jobs/nobody", 404, ""},
		{"blind", "DELETE jobs/nobody", 403, `"the caller has no job of its own with this id, and blind may not cancel"`},
		{"blind", "DELETE jobs/s|1", 403, `"the caller has no job of its own with this id, and blind may not cancel"`},

		{"alice", awaits + "bad secret\xff", 409, ""},
		{"alice", "GET jobs/bad", 200, `"outcome":"rejected","reason":"broken"}`},
		{"keeper", "GET jobs/|alice|bad", 200, "!secret"},
	}...)
}

// A standby relays callers without a token under its own, whose account here has every verb.
func TestCallersWithoutATokenReachOnlyTheirOwnJobs(t *testing.T) {
	neighbours := &village{}
	neighbours.open.Store(true)
	for _, relayed := range []bool{false, true} {
		w := newJobWorld(t, func(o *intake.Options) { o.Neighbours = neighbours })
		in := intake.New(w.options)
		if relayed {
			active := httptest.NewTLSServer(in.Handler())
			t.Cleanup(active.Close)
			route := func() intake.Route { return intake.Route{Address: active.Listener.Addr().String()} }
			w.options.Relay = intake.NewRelay(route, transporttest.TokenFile(t, "pod"), active.Client().Transport.(*http.Transport))
			t.Cleanup(w.options.Relay.Close)
			in = intake.New(w.options)
		}
		play(t, in.Handler(), []step{
			{"web", event + "1 theirs", 201, ""}, // the neighbour's account, but with a token
			{"web", awaits + "bad secret\xff", 409, ""},
			{"", event + "2 mine", 201, ""},
			{"", "GET jobs", 401, "token-missing"},
		}...)
		play(t, in.LocalHandler("pod"), step{"", "DELETE jobs/s|2", 403, "needs a token"}, step{"", "GET jobs", 403, "needs a token"})
		for _, h := range []http.Handler{in.Handler(), in.LocalHandler("pod")} {
			play(t, h, []step{
				{"", "DELETE jobs/s|1", 403, "needs a token"},
				{"", "GET jobs/s|1/result", 403, "needs a token"},
				{"", "GET jobs/|web|bad", 200, "!secret"},
				{"", later + "k mine", 201, ""},
				{"", "GET jobs/k", 200, `"phase":"scheduled"`},
				{"", "DELETE jobs/k", 200, "cancelled"},
				{"", awaits + "r mine", 201, ""},
				{"", "GET jobs/r/result", 200, "mine"},
			}...)
		}
	}
}

func TestRepeatWithOptionsStaysARepeat(t *testing.T) {
	w := newJobWorld(t, nil)
	play(t, w.server.Config.Handler, []step{
		{"alice", later + "k Workpulling-Key:a Workpulling-Expires:2h x", 201, ""},
		{"alice", "POST jobs Idempotency-Key:k Workpulling-Key:a Workpulling-Delay:59m x", 200, `"new":false`},
		{"alice", later + "k Workpulling-Key:a Workpulling-Expires:2020-01-01T00:00:00Z x", 200, `"new":false`},
		{"alice", later + "k Workpulling-Key:b x", 422, ""},
		{"alice", later + "new Workpulling-Expires:2020-01-01T00:00:00Z x", 400, "workpulling-expires"},
		{"alice", awaits + "late Workpulling-Expires:2020-01-01T00:00:00Z x", 409, "dead-lettered"},
		{"alice", awaits + "late Workpulling-Expires:2020-01-01T00:00:00Z x", 200, `"state":"dead-lettered"`},
	}...)
}
