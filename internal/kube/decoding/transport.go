package decoding

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// Transport prunes every flow, pool and source that next returns. Pass it to rest.Config.Wrap,
// which is the one hook that informers, direct reads and the replies to writes share.
func Transport(next http.RoundTripper) http.RoundTripper { return transport{next} }

type transport struct{ next http.RoundTripper }

// WrappedRoundTripper lets client-go reach the connections underneath.
func (t transport) WrappedRoundTripper() http.RoundTripper { return t.next }

func (t transport) RoundTrip(request *http.Request) (*http.Response, error) {
	response, err := t.next.RoundTrip(request)
	if err == nil && response.StatusCode < http.StatusMultipleChoices &&
		strings.Contains(request.URL.Path, "/apis/"+v1alpha1.GroupVersion.String()+"/") &&
		strings.HasPrefix(response.Header.Get("Content-Type"), runtime.ContentTypeJSON) {
		response.Body = &body{Closer: response.Body, documents: json.NewDecoder(response.Body)}
		response.ContentLength = -1
	}
	return response, err
}

// body prunes one JSON document at a time, so that it holds back no event of a watch.
type body struct {
	io.Closer
	documents *json.Decoder
	pending   bytes.Reader
}

func (b *body) Read(p []byte) (int, error) {
	if b.pending.Len() == 0 {
		var document map[string]json.RawMessage
		if err := b.documents.Decode(&document); err != nil {
			return 0, err
		}
		pruned, err := pruneDocument(document)
		if err != nil {
			return 0, err
		}
		b.pending.Reset(pruned)
	}
	return b.pending.Read(p)
}

// pruneDocument takes a watch event, a list or a single object.
func pruneDocument(document map[string]json.RawMessage) (text []byte, err error) {
	switch {
	case document["object"] != nil:
		document["object"], err = pruneObject(document["object"])
	case document["items"] != nil:
		document["items"], err = pruneItems(document["items"])
	default:
		if text, err = json.Marshal(document); err == nil {
			return pruneObject(text)
		}
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(document)
}

func pruneItems(text []byte) (_ []byte, err error) {
	var items []json.RawMessage
	if err := json.Unmarshal(text, &items); err != nil {
		return nil, err
	}
	for i := range items {
		if items[i], err = pruneObject(items[i]); err != nil {
			return nil, err
		}
	}
	return json.Marshal(items)
}

// pruneObject marks an object only for its spec. The operator writes a status again by itself.
func pruneObject(text []byte) ([]byte, error) {
	var object unstructured.Unstructured
	if err := utiljson.Unmarshal(text, &object.Object); err != nil {
		return nil, err
	}
	removed := Prune(object.Object)
	_, marked := object.GetAnnotations()[annotation]
	if len(removed) == 0 && !marked {
		return text, nil
	}
	annotations := StoredAnnotations(&object) // a mark that someone has stored means nothing
	if len(removed) > 0 && strings.HasPrefix(removed[0].Field, "spec") {
		mark, _ := json.Marshal(removed[0]) // two strings
		annotations = labels.Merge(annotations, labels.Set{annotation: string(mark)})
	}
	object.SetAnnotations(annotations)
	return json.Marshal(object.Object)
}
