package workpulling

import (
	"maps"
	"strings"
	"time"

	"github.com/workpulling/workpulling/internal/base/timetext"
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
	// Transactional says that all jobs with this Options.UniqueName go through an outbox, which keeps them in
	// order. [InTx] takes a named job only with it, and a Client only without. A task sets it from its options.
	Transactional bool
}

// ContentType is the media type of the payload, "" where the submitter gave none.
func (j Job) ContentType() string { return j.Headers[protocol.HeaderContentType] }

// Attribute is the value of a CloudEvents attribute, such as "type", "source" or an extension, "" where there is none.
func (j Job) Attribute(name string) string {
	return j.Headers[protocol.HeaderCloudEvent+strings.ToLower(name)]
}

// JobOptions say when a job runs. With the zero value it runs as soon as possible.
//
// The options travel as headers, such as "workpulling-key", and replace headers of those names. An
// invalid one is ErrInvalid. A producer that does not support them is ErrUnsupported.
type JobOptions struct {
	// NotBefore is the earliest start. Delay sets it relative to the job's arrival at the producer.
	// Set at most one of them, at most 3650 days ahead.
	NotBefore time.Time
	Delay     time.Duration
	// Expires is when a job that waits, also for a retry, becomes a dead letter. ExpiresIn sets it relative to
	// the job's arrival. Set at most one of them.
	Expires   time.Time
	ExpiresIn time.Duration
	Priority  Priority
	// Key groups jobs, such as those of one tenant, in at most 256 bytes. Keys take turns, and
	// ProducerOptions.Keys can limit and order the jobs of each.
	Key string
	// Unique gives the job a name that consists of its submitter, task, key and payload. Jobs of one name never overlap,
	// and start in order. If one of them waits, it takes this call's payload, and the receipt is that job's.
	// Either way a run starts after the call, so give each call a new ID.
	// It excludes NotBefore and an expiry. Like Lookup, such a Submit makes one attempt, and needs no Acknowledge.
	Unique bool
	// UniqueName implies Unique, and takes the place of key and payload in the name. It has at most 256 bytes of printable text.
	UniqueName string
}

func (o JobOptions) isUnique() bool { return o.Unique || o.UniqueName != "" }

// Priority is a job's share of the workers when jobs compete. The empty one is PriorityNormal.
type Priority string

// The priorities are served in the ratio 16 to 4 to 1.
const (
	PriorityHigh   Priority = "high"
	PriorityNormal Priority = "normal"
	PriorityLow    Priority = "low"
)

// addTo returns a copy of the headers with the options.
func (o JobOptions) addTo(headers map[string]string) map[string]string {
	if o == (JobOptions{}) {
		return maps.Clone(headers)
	}
	all := make(map[string]string, len(headers)+2)
	maps.Copy(all, headers)
	set := func(key, value string) {
		if value != "" {
			all[key] = value
		}
	}
	set(protocol.HeaderNotBefore, timetext.FormatTime(o.NotBefore))
	set(protocol.HeaderDelay, timetext.FormatDuration(o.Delay))
	// If both are set, the producer refuses the joined text and names the option.
	set(protocol.HeaderExpires, timetext.FormatTime(o.Expires)+timetext.FormatDuration(o.ExpiresIn))
	set(protocol.HeaderPriority, string(o.Priority))
	set(protocol.HeaderKey, o.Key)
	if o.UniqueName != "" {
		all[protocol.HeaderUnique] = protocol.UniqueNamePrefix + o.UniqueName
	}
	return all
}
