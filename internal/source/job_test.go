package source

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestAttributesBecomeHeaders(t *testing.T) {
	type texts = map[string]string
	for name, c := range map[string]struct {
		message Message
		want    texts
	}{
		"a name with other characters": {Message{Attributes: texts{"X-Tenant_ID": "4"}}, texts{"ce-xtenantid": "4"}},
		"CloudEvents of each binding": {
			Message{Attributes: texts{"ce-type": "a", "ce_id": "b", "cloudEvents:source": "c", "cloudEvents_datacontenttype": "d"}},
			texts{"ce-type": "a", "ce-id": "b", "ce-source": "c", "content-type": "d"},
		},
		"reserved names": {
			Message{Attributes: texts{"time": "noon", "ce-moreattributes": "x"}}, texts{"ce-attrtime": "noon", "ce-attrmoreattributes": "x"},
		},
		"options and trace context": {
			Message{Attributes: texts{"Workpulling_Delay": "2h", "TraceParent": "t"}}, texts{"workpulling-delay": "2h", "traceparent": "t"},
		},
		"the broker's own fields win": {
			Message{Key: "group", ContentType: "a/b", Attributes: texts{"workpulling-key": "other", "Content-Type": "a/b"}},
			texts{"workpulling-key": "group", "content-type": "a/b", "ce-moreattributes": `{"workpulling-key":"other"}`},
		},
		"binary": {Message{Attributes: texts{"blob": "\x00\xff"}}, texts{"ce-blob": "AP8="}},
		"colliding and unspellable names": {
			Message{Attributes: texts{"ab": "1", "a-b": "2", "ü": "3"}}, texts{"ce-ab": "1", "ce-moreattributes": `{"ü":"3","a-b":"2"}`},
		},
		"too large": {
			Message{Attributes: texts{"stack": strings.Repeat("x", 20_000), "tenant": "4"}}, texts{"ce-tenant": "4", "ce-omittedattributes": "1"},
		},
	} {
		if diff := cmp.Diff(c.want, headersOf(c.message)); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
	}
}

func TestManyAttributesAllArrive(t *testing.T) {
	m := Message{Attributes: map[string]string{"workpulling-priority": "high"}}
	for i := range 200 {
		m.Attributes[fmt.Sprint("a", i)] = "v"
	}
	job, err := jobOf("inbox", m, 1)
	if err != nil {
		t.Fatal(err)
	}
	var more map[string]string
	if err := json.Unmarshal([]byte(job.Headers[headerMore]), &more); err != nil {
		t.Fatal(err)
	}
	const own = 2 // headerMore, and the mark of the empty body
	if got := len(job.Headers) - own + len(more); got != 201 || job.Headers[protocol.HeaderPriority] != "high" || job.Data() != nil {
		t.Errorf("%d of 201 attributes arrived in %v", got, job)
	}
}

func TestIDsTellMessagesApart(t *testing.T) {
	base := Message{ID: "1", Generation: "g", Body: []byte("a")}
	for name, c := range map[string]struct {
		source  string
		message Message
		same    bool
	}{
		"a redelivery":       {"inbox", Message{ID: "1", Generation: "g", Body: []byte("a"), Handle: "other"}, true},
		"another trace":      {"inbox", Message{ID: "1", Generation: "g", Body: []byte("a"), Attributes: map[string]string{"traceparent": "t"}}, true},
		"another source":     {"other", base, false},
		"another generation": {"inbox", Message{ID: "1", Generation: "h", Body: []byte("a")}, false},
		"another body":       {"inbox", Message{ID: "1", Generation: "g", Body: []byte("b")}, false},
		"another attribute":  {"inbox", Message{ID: "1", Generation: "g", Body: []byte("a"), Attributes: map[string]string{"a": "b"}}, false},
	} {
		if same := idOf("inbox", base) == idOf(c.source, c.message); same != c.same {
			t.Errorf("%s has the same id: %t", name, same)
		}
	}
	if first, second := idOf("inbox", Message{}), idOf("inbox", Message{}); first == second {
		t.Errorf("two messages without an id share %s", first)
	}
}

func FuzzAnyMessageBecomesAValidJob(f *testing.F) {
	f.Add("id\n", "text/plain\r\n", "ce-\xff", "\x00", 100, []byte(nil))
	f.Add(strings.Repeat("i", 300), "", "workpulling-no-data", strings.Repeat("<", 3000), 7, []byte("\n"))
	f.Fuzz(func(t *testing.T, id, contentType, name, value string, copies int, body []byte) {
		m := Message{ID: id, ContentType: contentType, Body: body, Attributes: map[string]string{name: value}}
		for i := range copies % 200 {
			m.Attributes[fmt.Sprint(name, i)] = value
		}
		job, err := jobOf("inbox", m, protocol.MaxPayloadBytes)
		if err != nil && !protocol.HasOptions(job.Headers) {
			t.Fatal(err)
		}
		if !bytes.Equal(job.Data(), body) {
			t.Errorf("the data is %q, want %q", job.Data(), body)
		}
	})
}

func TestAMessageAboveTheLimitGetsItsSizeAndTheLimit(t *testing.T) {
	const want = "it has 3 bytes, and the spec.payload.maxBytes in effect is 2"
	if _, err := jobOf("s", Message{Body: []byte("abc")}, 2); err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}
