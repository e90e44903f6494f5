package intake

import (
	"bytes"
	"encoding/json"
	"encoding/json/jsontext"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// read reads a body as the intake does, which is gone then.
func read(header http.Header, body []byte) ([]decoded, error) {
	r := newReader(header)
	body = bytes.Clone(body)
	defer func() {
		for at := range body {
			body[at] = '#'
		}
	}()
	if mediaType(header) == typeEventBatch {
		return r.many(body)
	}
	return []decoded{r.one(body)}, nil
}

// checkReader compares the reader with encoding/json for the syntax, and with the CloudEvents SDK for
// the events that both accept.
func checkReader(t *testing.T, header http.Header, body []byte) {
	t.Helper()
	got, err := read(header, body)
	text := textenc.ToUTF8(body)
	raw := []json.RawMessage{text}
	if mediaType(header) == typeEventBatch {
		valid := json.Unmarshal(text, &raw) == nil && raw != nil && len(raw) <= maxBatch
		if valid != (err == nil) || valid && len(raw) != len(got) {
			t.Fatalf("%q is %d jobs and %v", body, len(got), err)
		}
	}
	for n, d := range got {
		switch {
		case d.err != nil && !errors.Is(d.err, protocol.ErrInvalid):
			t.Errorf("%q: %v is not ErrInvalid", raw[n], d.err)
		case d.err == nil && (!json.Valid(raw[n]) || d.job.Validate(0) != nil):
			t.Errorf("%q was accepted as %v", raw[n], d.job)
		}
		if want, ok := (rawEvent{raw: raw[n]}).legacyJob(); ok && d.err == nil {
			compareWithSDK(t, raw[n], want, d.job)
		}
	}
}

// compareWithSDK leaves out where the SDK departs from the specification; TestEventsReachTheApp
// covers that. The id must always agree, or the repeat of a stored event would become a new job.
func compareWithSDK(t *testing.T, raw []byte, want, got protocol.Job) {
	t.Helper()
	if got.MessageID != want.MessageID {
		t.Errorf("%q has the id %q, want %q", raw, got.MessageID, want.MessageID)
	}
	var members map[string]json.RawMessage
	if !jsontext.Value(raw).IsValid() || json.Unmarshal(raw, &members) != nil || members["data"] != nil && members["data_base64"] != nil {
		return // members that are repeated, or text that is not Unicode
	}
	for name, value := range members {
		if key := protocol.HeaderCloudEvent + name; value[0] == '"' && attributeOf([]byte(name)) >= 0 && name != "time" && got.Headers[key] != want.Headers[key] {
			t.Errorf("%q has the %s %q, want %q", raw, name, got.Headers[key], want.Headers[key])
		}
	}
	if media := want.Headers[protocol.HeaderContentType]; media == typeJSON || !cloudevents.DeclaresJSON(media) {
		if diff := cmp.Diff(bytes.Fields(want.Payload), bytes.Fields(got.Payload)); diff != "" {
			t.Errorf("payload of %q (-want +got):\n%s", raw, diff)
		}
	}
}

// events are bodies of one event each, usual and unusual.
var events = []string{
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":{"a":1}}`,
	`{"data":{"a":[true,false,null,1.5,"e\"1e5"]},"type":"t","source":"/s","id":"1","specversion":"1.0"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"application/octet-stream","data_base64":"AAE="}`,
	`{"data_base64":"AAE=","specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"application/octet-stream"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"text/plain; charset=utf-8","data":"a\n\u00e4\ud83d\ude00"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"text/plain","data":"\ud800 \udc00\ud800"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"text/plain","data":{"not":"text"}}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"text/plain","data":null}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"application/json ","data":"text"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"text/json;a=b","data": [ 1 , 2 ] ,"subject":"x"}`,
	` { "specversion" : "1.0" , "id" : "1" , "source" : "/s" , "type" : "t" , "data" : 	 7 } `,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":null}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":""}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1e999}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":[0.1e99,"1e5"],"subject":"s"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"application/json","data":1e999,"subject":"s"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"data_base64":"AA=="}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data_base64":"A"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data_base64":"A\u0041=="}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data_base64":""}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data_base64":null}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data_base64":1}`,
	`{"data_base64":1,"specversion":"1.0","id":"1","source":"/s","type":"t"}`,
	`{"data_base6\u0034":1,"specversion":"1.0","id":"1","source":"/s","type":"t"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data_base64":123456}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data_base64":1,"data_base64":"AA=="}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","datacontenttype":"a/b","data_base64":null,"data":"x"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t"}`,
	`{"specversion":"0.3","id":"1","source":"/s","type":"t","data":1}`,
	`{"id":"1","source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","specversion":"1.0","id":"1","source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","id":"1","id":"2","source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"data":2}`,
	`{"specversion":"1.0","id":"\u0031","source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","i\u0064":"1","source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","id":1,"source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","id":" ","source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","id":"","source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","id":"1","source":"","type":"t","data":1}`,
	`{"specversion":"1.0","id":"1","source":"http://a b/%zz","type":"t","data":1}`,
	`{"specversion":"1.0","id":"1","source":"//h/ä|b c?q#f","type":"t","data":1}`,
	`{"specversion":"1.0","id":"` + strings.Repeat("x", 300) + `","source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"time":"2026-01-31T12:00:00.5+01:00","subject":"s"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"time":"0001-01-01T00:00:00Z"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"time":"yesterday"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"time":"","subject":"","dataschema":"","datacontenttype":""}`,
	`{"datacontenttype":"","specversion":"1.0","id":"1","source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"subject":" "}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"dataschema":"https://a/b"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"dataschema":"b"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"datacontenttype":";"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"a":"x","b2":"y","traceparent":"t","tracestate":"s"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"A":"x"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"a":"x","a":"y"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"a":"x","a":""}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"a":"","a":"x"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"a":1,"b":true,"c":null,"d":-1.5,"e":1e999}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"a":3000000000}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"a":[]}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"a-b":"x"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"":"x","data":2}`,
	`{"schemaurl":"x","datacontentencoding":"y","specversion":"1.0","id":"1","source":"/s","type":"t","data":1}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"schemaurl":"x","datacontentencoding":"base64"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,"specVersion":"x"}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1` + strings.Repeat(`,"a":"x"`, 100) + `}`,
	"{\"specversion\":\"1.0\",\"id\":\"\xff\",\"source\":\"/s\",\"type\":\"t\",\"data\":1}",
	"{\"specversion\":\"1.0\",\"id\":\"a\tb\",\"source\":\"/s\",\"type\":\"t\",\"data\":1}",
	"{\"specversion\":\"1.0\",\"id\":\"a\x7fb\",\"source\":\"/s\",\"type\":\"t\",\"data\":1}",
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":` + strings.Repeat("[", 9998) + strings.Repeat("]", 9998) + `}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":` + strings.Repeat("[", 9999) + strings.Repeat("]", 9999) + `}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":` + strings.Repeat("[", 10000) + strings.Repeat("]", 10000) + `}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":{1}}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":01}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1,}`,
	`{"specversion":"1.0","id":"1","source":"/s","type":"t","data":1}x`,
	`{"specversion":"1.0"`, `{`, `{}`, `null`, `1`, `"x"`, `[]`, ``, ` `, "\ufeff{}",
}

// What the reader makes of events by itself is what the library makes of them.
func TestReaderAgreesWithTheLibrary(t *testing.T) {
	for _, kind := range []string{typeEvent, typeLines} {
		header := http.Header{"Content-Type": {kind}, "Traceparent": {"of the request"}}
		for _, event := range events {
			checkReader(t, header, []byte(event))
		}
	}
	header := http.Header{"Content-Type": {typeEventBatch}}
	for n, event := range events {
		checkReader(t, header, []byte("["+event+"]"))
		checkReader(t, header, []byte("[ "+event+" , "+events[n/2]+"\n]"))
		checkReader(t, header, []byte("["+event+","+event))
		checkReader(t, header, []byte(event))
	}
	for _, events := range []int{maxBatch, maxBatch + 1} {
		many := "[" + strings.Repeat("{},", events-1)
		checkReader(t, header, []byte(many+"{}]"))
		checkReader(t, header, []byte(many+"{]"))
		checkReader(t, header, []byte(many+"{}]{}"))
	}
}

// FuzzReader reads any body both ways, of each media type that has events in JSON format.
func FuzzReader(f *testing.F) {
	kinds := []string{typeEvent, typeLines, typeEventBatch}
	for n, event := range events {
		f.Add(uint8(n), []byte(event))
		f.Add(uint8(2), []byte("["+event+","+events[n/2]+"]"))
	}
	f.Fuzz(func(t *testing.T, kind uint8, body []byte) {
		checkReader(t, http.Header{"Content-Type": {kinds[int(kind)%len(kinds)]}}, body)
	})
}
