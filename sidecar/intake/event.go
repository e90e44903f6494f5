package intake

import (
	"bytes"
	"fmt"
	"maps"
	"mime"
	"net/http"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Content types of CloudEvents and the headers of a plain body's key and type.
const (
	typeEvent          = "application/cloudevents+json"
	typeEventBatch     = "application/cloudevents-batch+json"
	typeLines          = "application/x-ndjson"
	headerKey          = "Idempotency-Key"
	headerType         = "Workpulling-Type"
	headerSpec         = "Ce-Specversion"
	prefixEvent        = "Ce-"
	defaultContentType = "application/octet-stream"
)

// maxBatch is how many events one request may carry.
const maxBatch = 1000

// mediaType returns the media type of a request without its parameters, "" if there is none.
func mediaType(header http.Header) string {
	value := header.Get("Content-Type")
	switch value {
	case typeEvent, typeEventBatch, typeJSON, defaultContentType: // parsing allocates a map
		return value
	}
	kind, _, err := mime.ParseMediaType(value)
	if err != nil {
		return ""
	}
	return kind
}

// decodeJobs turns a body of a media type into jobs, which do not refer to it. An idempotency key belongs to scope.
func decodeJobs(header http.Header, kind, scope string, body []byte) ([]decoded, error) {
	switch {
	case kind == typeEventBatch:
		return newReader(header).many(body)
	case kind == typeEvent:
		return []decoded{newReader(header).one(body)}, nil
	case header.Get(headerSpec) != "":
		job, err := decodeBinary(header, body)
		return []decoded{{job: job, err: err}}, nil
	default:
		return []decoded{decodePlain(header, scope, body)}, nil
	}
}

// decoded is one job of a request, or why it is none.
type decoded struct {
	job  protocol.Job
	err  error
	file string // see takeFileName
	key  string // the Idempotency-Key of a plain body
}

// takeFileName moves the file's name out of a job, so that its digest is the same without one.
func (d *decoded) takeFileName() {
	if name, ok := d.job.Headers[extensionFile]; ok {
		d.file = batches.FileName(name)
		delete(d.job.Headers, extensionFile)
	}
}

// withID gives an event another job's id. It drops the event's own, so that a handler sees that job's.
func (d *decoded) withID(id string) decoded {
	job := d.job
	job.MessageID = id
	for _, name := range []string{"specversion", "source", "id"} {
		delete(job.Headers, protocol.HeaderCloudEvent+name)
	}
	return decoded{job: job, err: d.err}
}

func malformed(format string, args ...any) error {
	return fmt.Errorf("%w: %s", protocol.ErrInvalid, fmt.Sprintf(format, args...))
}

func decodePlain(header http.Header, scope string, body []byte) decoded {
	key := header.Get(headerKey)
	if n := len(header.Values(headerKey)); n > 1 {
		return decoded{err: malformed("the header %s is there %d times", headerKey, n)}
	}
	if key == "" {
		return decoded{err: malformed("a job needs an id, so that a repeat is not stored twice: send the header %s, "+
			"or a CloudEvent with the header %s or with Content-Type %s, %s or %s", headerKey, headerSpec, typeEvent, typeEventBatch, typeLines)}
	}
	job := protocol.Job{MessageID: keyID(scope, key), Headers: plainHeaders(header), Payload: bytes.Clone(body)}
	return decoded{job: job, err: job.Validate(0), key: key}
}

// plainHeaders returns the headers that are stored with a plain body.
func plainHeaders(header http.Header) map[string]string {
	out := map[string]string{protocol.HeaderContentType: header.Get("Content-Type")}
	if out[protocol.HeaderContentType] == "" {
		out[protocol.HeaderContentType] = defaultContentType
	}
	if kind := header.Get(headerType); kind != "" {
		out[protocol.HeaderCloudEvent+"type"] = percentDecode(kind)
	}
	maps.Copy(out, sharedHeaders(header))
	return out
}

// sharedHeaders are those that every job of a request gets: the options and the trace context.
func sharedHeaders(header http.Header) map[string]string {
	out, _ := requestOptions(header) // already validated by checkRequestOptions
	for _, name := range []string{protocol.HeaderTraceParent, protocol.HeaderTraceState} {
		if value := header.Get(name); value != "" {
			if out == nil {
				out = map[string]string{}
			}
			out[name] = value
		}
	}
	return out
}

// fillTraceHeader sets an absent trace header from the distributed tracing extension.
func fillTraceHeader(headers map[string]string, extension, text string) {
	if extension != protocol.HeaderTraceParent && extension != protocol.HeaderTraceState {
		return
	}
	if _, ok := headers[extension]; !ok {
		headers[extension] = text
	}
}
