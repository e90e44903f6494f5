package intake_test

import (
	"bytes"
	"encoding/base64"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/text/encoding/unicode"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/sidecar/handler"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// submission is a request's body and its headers, in pairs.
type submission struct {
	body    string
	headers []string
}

func (w *world) post(s submission) reply { return w.send("POST", jobs, s.body, s.headers...) }

// inJSON is the event s|1 with more members.
func inJSON(members string) submission {
	return submission{`{"specversion":"1.0","id":"1","source":"s","type":"t"` + members + `}`, []string{"Content-Type", "application/cloudevents+json"}}
}

// inBinary is the event s|1 with more headers.
func inBinary(body string, headers ...string) submission {
	return submission{body, append([]string{"Ce-Specversion", "1.0", "Ce-Id", "1", "Ce-Source", "s", "Ce-Type", "t"}, headers...)}
}

func inBatch(events string) submission {
	return submission{"[" + events + "]", []string{"Content-Type", "application/cloudevents-batch+json"}}
}

func inLines(lines string, headers ...string) submission {
	return submission{lines, append([]string{"Content-Type", "application/x-ndjson"}, headers...)}
}

// received is what an HTTP app sees of a job: its body, its content type and the extension x.
type received struct{ Body, ContentType, X string }

// deliver submits s and returns what reaches an HTTP app.
func (w *world) deliver(s submission) received {
	w.t.Helper()
	calls := make(chan received, 10)
	app := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		calls <- received{string(body), r.Header.Get("Content-Type"), r.Header.Get("Ce-X")}
	}))
	w.t.Cleanup(app.Close)
	target := handler.Target{Port: int32(app.Listener.Addr().(*net.TCPAddr).Port)}
	w.work(handler.New(w.t.Context(), "/f", func() handler.Target { return target }, nil).Handle)
	if got := w.send("POST", jobs+"?wait=confirmed&timeout=2m", s.body, s.headers...); len(calls) != 1 {
		w.t.Fatalf("the app had %d calls after %d %s", len(calls), got.status, got.body)
	}
	return <-calls
}

func TestEventsReachTheApp(t *testing.T) {
	const json, octets, ndjson = "application/json", "application/octet-stream", "application/x-ndjson"
	line := inJSON(`,"data":7`).body + "\n"
	for name, tc := range map[string]struct {
		send submission
		want received
	}{
		"space around data":     {inJSON(`,"data": {"a": 1e999} `), received{`{"a": 1e999}`, json, ""}},
		"object under +json":    {inJSON(`,"datacontenttype":"a/b+json","data":{}`), received{`{}`, "a/b+json", ""}},
		"string under +json":    {inJSON(`,"datacontenttype":"a/b+json","data":"x"`), received{`"x"`, "a/b+json", ""}},
		"JSON in capitals":      {inJSON(`,"datacontenttype":"a/JSON;v=1","data":"x"`), received{`"x"`, "a/JSON;v=1", ""}},
		"text":                  {inJSON(`,"data":"a\r\n","datacontenttype":"text/csv"`), received{"a\r\n", "text/csv", ""}},
		"null attributes":       {inJSON(`,"datacontenttype":null,"time":null,"x":null,"data_base64":null,"data":1`), received{"1", json, ""}},
		"null data":             {inJSON(`,"data":null`), received{"null", json, ""}},
		"escaped Base64":        {inJSON(`,"data_base64": "\u002B\/8="`), received{"\xfb\xff", octets, ""}},
		"no data":               {inJSON(``), received{}},
		"empty text":            {inJSON(`,"datacontenttype":"text/csv","data":""`), received{"", "text/csv", ""}},
		"fraction":              {inJSON(`,"x":19.99`), received{X: "19.99"}},
		"large integer":         {inJSON(`,"x":1700000000000`), received{X: "1700000000000"}},
		"boolean":               {inJSON(`,"X":false`), received{X: "false"}},
		"leap second":           {inJSON(`,"time":"2016-12-31t23:59:60z"`), received{}},
		"binary without data":   {inBinary(""), received{}},
		"only a line break":     {inBinary("\n"), received{"\n", octets, ""}},
		"payload with a BOM":    {inBinary("\ufeffa"), received{"\ufeffa", octets, ""}},
		"quoted headers":        {inBinary("", "Ce-Specversion", `"1.0"`, "Ce-X", `"a \"b\" %41"`), received{X: "a%20%22b%22%20A"}},
		"encoded quotes":        {inBinary("", "Ce-X", `%22a%22`), received{X: "%22a%22"}},
		"lines under a key":     {inLines("{}\n{}\n", "Idempotency-Key", "k"), received{"{}\n{}\n", ndjson, ""}},
		"lines as event data":   {inBinary(line, "Content-Type", ndjson), received{line, ndjson, ""}},
		"a stream with any key": {inLines("\n"+line, "Idempotency-Key", "k"), received{"7", json, ""}},
	} {
		t.Run(name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, newWorld(t, nil).deliver(tc.send)); diff != "" {
				t.Errorf("(-want +got):\n%s", diff)
			}
		})
	}
}

func TestLargestPayloadReachesTheApp(t *testing.T) {
	testkit.LongUnderRace(t)
	t.Parallel()
	payload := bytes.Repeat([]byte("x"), protocol.MaxPayloadBytes)
	event := inJSON(`,"data_base64":"` + base64.StdEncoding.EncodeToString(payload) + `"`)
	for name, s := range map[string]submission{
		"binary": inBinary(string(payload)), "structured": event, "batch": inBatch(event.body),
		"stream": inLines(event.body), "lines under a key": inLines(string(payload), "Idempotency-Key", "k"),
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(p *endpoint.ProducerOptions, o *intake.Options) {
				p.Config.MaxPayloadBytes, o.MaxPayload = len(payload), func() int { return len(payload) }
			})
			if got := w.deliver(s).Body; got != string(payload) {
				t.Errorf("the app got another body, of %d bytes", len(got))
			}
		})
	}
}

func TestRefusalsNameTheirCause(t *testing.T) {
	w := newWorld(t, nil)
	for want, s := range map[string]submission{
		`"id" must be a JSON string`:          inJSON(`,"id":17`),
		`lacks the attribute "type"`:          inJSON(`,"type":null`),
		`"specversion" must be 1.0`:           inJSON(`,"specversion":"0.3"`),
		`"time" must be an RFC 3339`:          inJSON(`,"time":"2026-03-04T10:00:00"`),
		`"source" must be a URI`:              inJSON(`,"source":"%zz"`),
		`"dataschema" must be an absolute`:    inJSON(`,"dataschema":"b"`),
		`name "tenant_id" must consist of`:    inJSON(`,"tenant_id":"x"`),
		`"Data" must be spelled in lower`:     inJSON(`,"Data":"x"`),
		`"Subject" must be spelled in lower`:  inJSON(`,"Subject":"x"`),
		`"tags" must be a string, a number`:   inJSON(`,"tags":[]`),
		`"id" has an unpaired surrogate`:      inJSON(`,"id":"\ud800"`),
		`"data" must be a JSON string`:        inJSON(`,"datacontenttype":"text/csv","data":{}`),
		`exclude each other`:                  inJSON(`,"data":1,"data_base64":"AA=="`),
		`"data_base64" must be a JSON string`: inJSON(`,"data_base64":1`),
		`at input byte 2`:                     inJSON(`,"data_base64":"AA_A"`),
		`syntax error at line 2, column 8`:    inJSON(",\n\"data\":'x'"),
		`0xE4 at line 2, column 9`:            inJSON(",\n\"data\":\"\xe4\""),
		`follows its end at line 2, column 1`: inJSON("}\n{"),
		`syntax error at line 3`:              inBatch("\n{},\n{]"),
		`Ce-X is not UTF-8`:                   inBinary("", "Ce-X", "%C0%A0"),
		`Ce-Datacontenttype is not allowed`:   inBinary("", "Ce-Datacontenttype", "a/b"),
		`with the header Ce-Specversion`:      inBinary("x", "Ce-Specversion", ""),
		`may have 1000 bytes`:                 inJSON(`,"data":` + strings.Repeat("1", 1001)),
		`can use binary mode`:                 inJSON(strings.Repeat(" ", 70_000)),
		`at most 1000 events`:                 inBatch(strings.Repeat("{},", 1000) + "{}"),
		`A batch may have 8388608 bytes`:      {strings.Repeat(" ", 8<<20+1), inBatch("").headers},
	} {
		// Without a connection, because a client that is still sending can miss an early answer.
		request, response := httptest.NewRequest(http.MethodPost, jobs, strings.NewReader(s.body)), httptest.NewRecorder()
		for i := 0; i < len(s.headers); i += 2 {
			request.Header.Set(s.headers[i], s.headers[i+1])
		}
		intake.New(w.options).LocalHandler("alice").ServeHTTP(response, request)
		var problem struct{ Detail string }
		reply{body: response.Body.String()}.json(t, &problem)
		if response.Code/100 != 4 || !strings.Contains(problem.Detail, want) {
			t.Errorf("got %d %q, want a refusal with %q", response.Code, problem.Detail, want)
		}
	}
}

func TestRefusalsInABatchOrStreamNameTheEvent(t *testing.T) {
	w := newWorld(t, nil)
	for want, s := range map[string]submission{
		`each element of a batch`: inBatch(`7`),
		`"id":"/s|late"`:          inBatch(`{"a_b":1,"source":"/s","id":"late"}`),
		`"id":"/s|untyped"`:       inLines(`{"source":"/s","id":"untyped"}`),
	} {
		if got := w.post(s).body; !strings.Contains(got, want) || !strings.Contains(got, `"status":400`) {
			t.Errorf("got %s, want a refusal with %s", got, want)
		}
	}
}

func TestEmptyBatchIsValid(t *testing.T) {
	if got := newWorld(t, nil).post(inBatch("")); got.status != http.StatusOK || got.body != "[]\n" {
		t.Errorf("got %d %s", got.status, got.body)
	}
}

func TestWindowsFilesAreRepeatsOfCleanOnes(t *testing.T) {
	pretty := inJSON(",\n\"data\": {\n\"name\": \"Zoë\"\n}\n")
	for _, clean := range []submission{pretty, inBatch(pretty.body), inLines(inJSON(`,"data":"Zoë"`).body + "\n\n")} {
		w := newWorld(t, nil)
		w.post(clean)
		want := w.post(clean).body
		if !strings.Contains(want, `"state":"stored"`) {
			t.Fatal(want)
		}
		crlf := strings.ReplaceAll(clean.body, "\n", "\r\n")
		little, _ := unicode.UTF16(unicode.LittleEndian, unicode.UseBOM).NewEncoder().String(crlf)
		big, _ := unicode.UTF16(unicode.BigEndian, unicode.UseBOM).NewEncoder().String(crlf)
		for _, saved := range []string{crlf, "\ufeff" + crlf, little, big} {
			if got := w.post(submission{saved, clean.headers}).body; got != want {
				t.Errorf("%q: got %s, want %s", saved, got, want)
			}
		}
	}
}
