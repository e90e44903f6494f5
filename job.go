package workpulling

import (
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// Job is what a producer or client submits.
type Job struct {
	// ID is the deduplication key, 1…256 bytes of UTF-8 without control characters. Required: without an ID of the submitter's own, a
	// repeat after a lost answer could not be told from a new job.
	ID string
	// Headers travel with the job: at most 64, at most 16 KiB together, keys in lower case. The attributes of a CloudEvent have the prefix
	// "ce-", the media type of the payload is "content-type", the trace context "traceparent" and "tracestate". Nil for none.
	Headers map[string]string
	// Payload has at least one byte, and at most what the flow allows (1 MiB by default).
	// A handler receives an empty one only for a CloudEvent that was submitted without data.
	//
	// A submission copies Headers and Payload before it returns. A handler gets its own copies.
	Payload []byte
	// Options say when the job runs. They are not set in a Delivery, whose Headers have them.
	Options JobOptions
}

// ContentType is the media type of the payload, "" where the submitter gave none.
func (j Job) ContentType() string { return j.Headers[protocol.HeaderContentType] }

// Attribute is the value of a CloudEvents attribute, such as "type", "source" or an extension, "" where there is none.
func (j Job) Attribute(name string) string {
	return j.Headers[protocol.HeaderCloudEvent+strings.ToLower(name)]
}
