package intake

import (
	"maps"
	"net/http"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// maker turns the events of one request into jobs.
type maker struct {
	shared map[string]string // the request's trace context and options
	// last caches each core attribute, because most are the same in all events of a batch.
	last [len(coreAttributes)]struct {
		text, value string
		valid       bool
	}
}

func newMaker(header http.Header) *maker { return &maker{shared: sharedHeaders(header)} }

// job checks the attributes of e and returns its job. An error names the attribute.
func (m *maker) job(e *event) (protocol.Job, error) {
	headers := map[string]string{}
	switch {
	case e.isJSON:
		headers[protocol.HeaderContentType] = typeJSON
	case len(e.data) > 0:
		headers[protocol.HeaderContentType] = defaultContentType
	}
	for at, text := range &e.core {
		attribute, last := &coreAttributes[at], &m.last[at]
		if len(text) == 0 {
			if attribute.required {
				return protocol.Job{}, malformed("the CloudEvent lacks the attribute %q", attribute.name)
			}
			continue
		}
		if last.text != string(text) {
			last.text = string(text)
			last.value, last.valid = attribute.normalize(last.text)
		}
		if !last.valid {
			return protocol.Job{}, malformed("the attribute %q %s", attribute.name, attribute.rule)
		}
		if last.value != "" {
			headers[attribute.header] = last.value
		}
	}
	maps.Copy(headers, m.shared)
	for _, x := range e.extensions {
		key, value := protocol.HeaderCloudEvent+string(x.name), string(x.value)
		headers[key] = value
		fillTraceHeader(headers, key[len(protocol.HeaderCloudEvent):], value)
	}
	job := protocol.NewEventJob(eventID(m.last[attributeSource].value, m.last[attributeID].value), headers, e.data)
	return job, job.Validate(0)
}
