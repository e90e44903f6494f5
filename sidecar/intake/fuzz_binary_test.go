package intake

import (
	"net/http"
	"strings"
	"testing"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
)

// FuzzBinaryHeaders checks that both encodings of a header value are undone, and that an id differs
// from the SDK's only by quotes or surrounding space.
func FuzzBinaryHeaders(f *testing.F) {
	for _, text := range []string{"a", `"a"`, `"a\`, `"`, `"a"b"`, "100%", "a%20", "€"} {
		f.Add(text, "s")
		f.Add("1", text)
	}
	f.Fuzz(func(t *testing.T, id, source string) {
		quoted := `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`, "%", "%25").Replace(id) + `"`
		for _, encoded := range []string{quoted, cloudevents.EncodeAttribute(id)} {
			if got := percentDecode(unquoteHeader(encoded)); got != id {
				t.Errorf("%q was decoded as %q, want %q", encoded, got, id)
			}
		}
		header := http.Header{headerSpec: {"1.0"}, "Ce-Id": {id}, "Ce-Source": {source}, "Ce-Type": {"t"}}
		jobs, _ := decodeJobs(header, "", "", []byte("x"))
		d := jobs[0]
		mayDiffer := strings.HasPrefix(source, `"`) || strings.TrimSpace(percentDecode(id)) != d.job.Headers["ce-id"]
		if d.err != nil || mayDiffer {
			return
		}
		if legacy, ok := (rawEvent{[]byte("x"), header}).legacyJob(); ok && legacy.MessageID != d.job.MessageID {
			t.Errorf("the id changed from %q to %q", legacy.MessageID, d.job.MessageID)
		}
	})
}
