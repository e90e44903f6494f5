package intake_test

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/sidecar/intake"
)

// firstJob returns the job with the sequence 1, which is empty if there is none, and its submitter.
func (w *world) firstJob() (job protocol.Job, submitter string) {
	job, _ = w.producer.ReadJob(w.t.Context(), 1)
	details, _ := w.producer.Inspect(w.t.Context(), job.MessageID)
	return job, details.Submitter
}

// form is one way to submit one job over HTTP.
type form struct {
	body    string
	headers []string
}

// forms returns every way, with members added to the events in JSON format.
func forms(members string) map[string]form {
	event := `{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1` + members + `}`
	return map[string]form{
		"key":        {"x", []string{"Idempotency-Key", "k"}},
		"binary":     {"x", []string{"Ce-Specversion", "1.0", "Ce-Id", "1", "Ce-Source", "/s", "Ce-Type", "t"}},
		"structured": {event, []string{"Content-Type", "application/cloudevents+json"}},
		"batch":      {"[" + event + "]", []string{"Content-Type", "application/cloudevents-batch+json"}},
		"stream":     {event + "\n", []string{"Content-Type", ndjson}},
	}
}

// post submits as alice. Unlike world.send, it can repeat a header or leave it empty.
func (f form) post(handler http.Handler, headers ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequest(http.MethodPost, jobs, strings.NewReader(f.body))
	r.Header.Set("Authorization", "Bearer user:alice")
	for _, pairs := range [][]string{f.headers, headers} {
		for n := 0; n < len(pairs); n += 2 {
			r.Header.Add(pairs[n], pairs[n+1])
		}
	}
	answer := httptest.NewRecorder()
	handler.ServeHTTP(answer, r)
	return answer
}

func TestEveryFormCarriesOptionsAndSubmitter(t *testing.T) {
	for name, f := range forms("") {
		remote, local := newWorld(t, nil), newWorld(t, nil)
		headers := []string{"Workpulling-Priority", "high", "Ce-Workpullingkey", "a%20b", "Ce-Workpullingattempt", "3"}
		f.post(remote.server.Config.Handler, headers...)
		f.post(intake.New(local.options).LocalHandler("pod"), headers...)
		var got []string
		for _, w := range []*world{remote, local} {
			job, submitter := w.firstJob()
			got = append(got, fmt.Sprintf("%s, %s, %s", submitter, protocol.PriorityOf(job.Headers), protocol.KeyOf(job.Headers)))
		}
		if diff := cmp.Diff([]string{"alice, high, a b", "pod, high, a b"}, got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestForwardedDeliveryKeepsItsKey(t *testing.T) {
	for header, want := range map[string]string{"M%C3%BCller%20AG": "Müller AG", "Müller AG": "Müller AG", "a%2520b": "a%20b", "5%": "5%", "a+b": "a+b"} {
		for name, f := range forms("") {
			w := newWorld(t, nil)
			answer := f.post(w.server.Config.Handler,
				"Workpulling-Key", header, "Workpulling-Job-Url", "http://127.0.0.1:1/secret", "Workpulling-Checkpoint-Bytes", "3",
				"Workpulling-Max-Log-Bytes", "4096", "Workpulling-Worker-Token", "secret")
			job, _ := w.firstJob()
			if job.MessageID == "" {
				t.Fatalf("%s with %q: %s", name, header, answer.Body)
			}
			if got := job.Headers; protocol.KeyOf(got) != want || got["workpulling-job-url"]+got["workpulling-worker-token"] != "" {
				t.Errorf("%s with %q has the headers %q, want the key %q and no job URL", name, header, got, want)
			}
		}
	}
}

func TestOnlyAPlainBodyTakesItsTypeFromAHeader(t *testing.T) {
	for name, f := range forms("") {
		w := newWorld(t, nil)
		answer := f.post(w.server.Config.Handler, "Workpulling-Type", "s%C3%A9nd")
		job, _ := w.firstJob()
		switch {
		case name != "key":
			if answer.Code != http.StatusBadRequest || job.MessageID != "" {
				t.Errorf("%s: %s", name, answer.Body)
			}
		case job.Headers["ce-type"] != "sénd" || job.MessageID != "|alice|k":
			t.Errorf("submitted %+v: %s", job, answer.Body)
		}
	}
}

func TestBadOptionIsNamedAndNothingIsStored(t *testing.T) {
	w := newWorld(t, nil)
	for _, c := range []struct {
		names, members string
		headers        []string
	}{
		{names: "delay", headers: []string{"Workpulling-Delay", "soon"}},
		{names: "priority", headers: []string{"Ce-Workpullingpriority", "urgent"}},
		{names: "key", headers: []string{"Workpulling-Key", ""}},
		{names: "key", headers: []string{"Workpulling-Key", "a%0Ab"}},
		{names: "key", headers: []string{"Ce-Workpullingkey", ""}},
		{names: "key", headers: []string{"Workpulling-Key", "a", "Workpulling-Key", "a"}},
		{names: "key", headers: []string{"Workpulling-Key", "a", "Ce-Workpullingkey", "b"}},
		{names: "delay", headers: []string{"Workpulling-Delay", "1", "Workpulling-Not-Before", "2020-01-01T00:00:00Z"}},
		{names: "expires", headers: []string{"Workpulling-Delay", "2h", "Workpulling-Expires", "1h"}},
		{names: "Workpulling-Type", headers: []string{"Workpulling-Type", ""}},
		{names: "Workpulling-Type", headers: []string{"Workpulling-Type", "a", "Workpulling-Type", "b"}},
		{names: "workpulling-submitter", headers: []string{"Workpulling-Submitter", "bob"}},
		{names: "workpullingttl", headers: []string{"Ce-Workpullingttl", "1"}},
		{names: "workpullingttl", members: `,"workpullingttl":1`},
		{names: "workpullingdelay", members: `,"workpullingdelay":-1`},
		{names: "workpullingkey", members: `,"workpullingkey":"a","workpullingKey":"b"`},
		{names: "workpullingkey", members: `,"workpullingkey":"a"`, headers: []string{"Workpulling-Key", "b"}},
	} {
		for name, f := range forms(c.members) {
			if c.members != "" && f.body == "x" {
				continue
			}
			got := f.post(w.server.Config.Handler, c.headers...).Body.String()
			if !strings.Contains(got, `"status":400`) || !strings.Contains(got, c.names) {
				t.Errorf("%s with %q %s: %s", name, c.headers, c.members, got)
			}
		}
	}
	if stored := w.stats().Accepted; stored != 0 {
		t.Errorf("%d jobs are stored", stored)
	}
}

// firstReleaseDigest digests every header, options included.
func firstReleaseDigest(job protocol.Job) queue.Digest {
	var text []byte
	for _, key := range slices.Sorted(maps.Keys(job.Headers)) {
		for _, field := range []string{key, job.Headers[key]} {
			text = append(binary.BigEndian.AppendUint32(text, uint32(len(field))), field...)
		}
	}
	return sha256.Sum256(append(binary.BigEndian.AppendUint32(text, 0), job.Payload...))
}

func TestPlainRepeatOfWhatTheFirstReleaseStoredIsARepeat(t *testing.T) {
	for _, extension := range [][2]string{{"tenant", "a"}, {"subject", "b"}} {
		name, value := extension[0], extension[1]
		for kind, f := range forms(fmt.Sprintf(",%q:%q", name, value)) {
			job := protocol.Job{MessageID: "/s|1", Payload: []byte("1"), Headers: map[string]string{
				"ce-specversion": "1.0", "ce-id": "1", "ce-source": "/s", "ce-type": "t", "ce-" + name: value, "content-type": "application/json",
			}}
			switch kind {
			case "key":
				job = protocol.Job{MessageID: "|alice|k", Payload: []byte("x"), Headers: map[string]string{"content-type": "application/octet-stream"}}
			case "binary":
				job.Payload, job.Headers["content-type"] = []byte("x"), "application/octet-stream"
				f.headers = append(f.headers, "Ce-"+name, value)
			}
			w := newWorld(t, func(p *endpoint.ProducerOptions, _ *intake.Options) {
				_, epoch, err := p.Queue.Load(t.Context(), "first", func(queue.Row) error { return nil })
				if err == nil {
					_, err = p.Queue.Apply(t.Context(), epoch, queue.Batch{Stores: []queue.StoreRequest{{Job: job, Digest: firstReleaseDigest(job)}}})
				}
				if err != nil {
					t.Fatal(err)
				}
			})
			got := f.post(w.server.Config.Handler).Body.String()
			if !strings.Contains(got, `"sequence":1,"state":"stored","new":false`) {
				t.Errorf("%s with %s: %s", kind, extension, got)
			}
		}
	}
}
