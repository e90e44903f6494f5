package decoding

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/decoding/decodingtest"
)

type reply struct{ io.Reader }

func (r reply) RoundTrip(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{"Content-Type": {"application/json"}}, Body: io.NopCloser(r)}, nil
}

// through returns a decoder of what Transport makes of a response.
func through(t *testing.T, body io.Reader) *json.Decoder {
	t.Helper()
	request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, "/apis/workpulling.dev/v1alpha1/workerpools", http.NoBody)
	response, err := Transport(reply{body}).RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { response.Body.Close() })
	return json.NewDecoder(response.Body)
}

func TestNoValueAffectsAnotherItemOfAList(t *testing.T) {
	const neighbour = `{"kind":"WorkerPool","spec":{"replicas":3}}`
	unreadable := 0
	for _, extreme := range decodingtest.Extremes(t) {
		text, _ := json.Marshal(extreme.Object)
		var list struct{ Items []json.RawMessage }
		if err := through(t, strings.NewReader(fmt.Sprintf(`{"items":[%s,%s]}`, text, neighbour))).Decode(&list); err != nil {
			t.Fatalf("%s: %v", text, err)
		}
		kind := kinds[extreme.Object.GetKind()]
		object := reflect.New(kind).Interface().(metav1.Object)
		if err := utiljson.Unmarshal(list.Items[0], object); err != nil || string(list.Items[1]) != neighbour {
			t.Fatalf("%s became %s: %v", text, list.Items, err)
		}
		huge := bytes.Contains(text, []byte("999999999")) // the plain decoder might never return
		switch got := SpecError(object); {
		case got != nil && got.Field != extreme.Field:
			t.Errorf("%s is reported as %v", extreme.Field, got)
		case got != nil && !huge && utiljson.Unmarshal(text, reflect.New(kind).Interface()) == nil:
			t.Errorf("%s can be read, but: %v", text, got)
		case got != nil:
			unreadable++
		case strings.HasPrefix(extreme.Field, "spec") && !bytes.Equal(text, list.Items[0]):
			t.Errorf("%s silently became %s", text, list.Items[0])
		}
	}
	if unreadable == 0 {
		t.Error("no object was unreadable")
	}
}

func TestWhatIsReported(t *testing.T) {
	for name, c := range map[string]struct {
		members string
		want    *FieldError
	}{
		"an overflow": {`"spec":{"update":{"maxSurge":80808080808}}`, &FieldError{"spec.update.maxSurge", "80808080808 is not a valid 32-bit integer or string"}},
		"a quantity that parses quickly and compares slowly": {
			`"spec":{"runtime":{"resources":{"limits":{"cpu":"1e999999999"}}}}`,
			&FieldError{"spec.runtime.resources.limits[cpu]", `"1e999999999" is not a valid quantity, such as 500m or 2Gi`},
		},
		"a template's metadata": {
			`"spec":{"template":{"metadata":{"labels":{"a":1}}}}`, &FieldError{"spec.template.metadata.labels[a]", "1 is not a valid string"},
		},
		"a condition":   {`"status":{"conditions":[{"type":"Ready","lastTransitionTime":"soon"}]}`, nil},
		"a stored mark": {`"metadata":{"annotations":{"workpulling.dev/unreadable":"{}"}}`, nil},
	} {
		t.Run(name, func(t *testing.T) {
			var pool v1alpha1.WorkerPool
			if err := through(t, strings.NewReader(`{"kind":"WorkerPool",`+c.members+`}`)).Decode(&pool); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(c.want, SpecError(&pool)); diff != "" || len(pool.Status.Conditions) > 0 {
				t.Errorf("conditions %v, error (-want +got):\n%s", pool.Status.Conditions, diff)
			}
		})
	}
}

func TestAWatchPassesEachEventAtOnceAndThenItsError(t *testing.T) {
	out, in := io.Pipe()
	events := through(t, out)
	go fmt.Fprint(in, `{"type":"ADDED","object":{"kind":"WorkerPool","spec":{"replicas":1e20}}}`)
	var event struct{ Object v1alpha1.WorkerPool }
	if err := events.Decode(&event); err != nil || SpecError(&event.Object) == nil {
		t.Fatalf("got %+v, %v", event, err)
	}
	in.CloseWithError(io.ErrUnexpectedEOF)
	if err := events.Decode(&event); !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("got %v at the end", err)
	}
}

func FuzzPrunedObjectsDecode(f *testing.F) {
	f.Add(`{"template":{"spec":{"containers":[null,{"readinessProbe":{"httpGet":{"port":80808080808}}}],"overhead":{"cpu":"1e-9"}}}}`)
	f.Fuzz(func(t *testing.T, spec string) {
		var value any
		if utiljson.Unmarshal([]byte(spec), &value) != nil {
			t.Skip()
		}
		for name, kind := range kinds {
			text, _ := json.Marshal(map[string]any{"kind": name, "spec": value})
			pruned, err := pruneObject(text)
			if err := errors.Join(err, utiljson.Unmarshal(pruned, reflect.New(kind).Interface())); err != nil {
				t.Errorf("%s: %v", text, err)
			}
		}
	})
}
