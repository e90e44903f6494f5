package source

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Headers for the attributes that get none of their own.
const (
	headerMore    = protocol.HeaderCloudEvent + "moreattributes"
	headerOmitted = protocol.HeaderCloudEvent + "omittedattributes"
)

// reservedHeaders and reservedBytes are kept free for headerMore, headerOmitted and the mark of an
// empty body.
const (
	reservedHeaders = 3
	reservedBytes   = 128
)

// jobOf returns the job of a message of the named source. With an error, which says why the message
// cannot become a job, it still returns the job's id and headers. Of a cancellation, it returns
// the id, and the reason as the payload.
func jobOf(source string, m Message, maxPayload int) (protocol.Job, error) {
	if m.Action == Cancel {
		return protocol.Job{MessageID: m.AppID(), Payload: []byte(protocol.ClipReason(string(m.Body)))}, m.Invalid
	}
	job := protocol.NewEventJob(idOf(source, m), headersOf(m), m.Body)
	if m.OmittedBytes > 0 || len(m.Body) > maxPayload {
		return job, fmt.Errorf("it has %d bytes, and the spec.payload.maxBytes in effect is %d", max(m.OmittedBytes, int64(len(m.Body))), maxPayload)
	}
	return job, cmp.Or(m.Invalid, job.Validate(maxPayload))
}

// maxReadableID leaves room for the rest of a message id.
const maxReadableID = 100

// idOf returns the app's id, or else <source>|<broker's id>|<hash>. The hash covers the generation and the
// content, so a reused id with other content is another job, even after the queue has forgotten the first.
func idOf(source string, m Message) string {
	if m.AppKey != "" {
		return m.AppID()
	}
	id := m.ID
	if id == "" {
		id = rand.Text()
	}
	sum := sha256.New()
	fields := []string{source, m.Generation, id, m.Key, m.ContentType}
	for _, name := range slices.Sorted(maps.Keys(m.Attributes)) {
		// A publisher's retry has the same id, but may be part of another trace.
		if header := headerOf(name); header != protocol.HeaderTraceParent && header != protocol.HeaderTraceState {
			fields = append(fields, name, m.Attributes[name])
		}
	}
	if m.AlwaysRun {
		fields = append(fields, rand.Text())
	}
	for _, field := range fields {
		fmt.Fprintf(sum, "%d:%s", len(field), field)
	}
	sum.Write([]byte{'.'})
	sum.Write(m.Body)
	if len(id) > maxReadableID || protocol.CheckID("", id) != nil {
		id = "-"
	}
	return fmt.Sprintf("%.100s|%s|%x", source, id, sum.Sum(nil)[:12])
}

// cloudEventPrefixes mark CloudEvents attributes in the bindings for HTTP and NATS, Kafka, and AMQP.
var cloudEventPrefixes = []string{"ce-", "ce_", "cloudevents_", "cloudevents:"}

// reservedNames mean something to CloudEvents or to this package. A publisher's own "time" or "id"
// must not be taken for the event's.
var reservedNames = []string{
	"id", "source", "type", "time", "subject", "specversion", "data", "dataschema", "datacontenttype",
	"moreattributes", "omittedattributes",
}

// headerOf returns the job header for an attribute, or "" if its name has no letter or digit. Only
// CloudEvents attributes reach a handler, and their names consist of a-z and 0-9.
func headerOf(attribute string) string {
	name, marked := strings.ToLower(attribute), false
	for _, prefix := range cloudEventPrefixes {
		if name, marked = strings.CutPrefix(name, prefix); marked {
			break
		}
	}
	name = strings.Map(func(r rune) rune {
		if 'a' <= r && r <= 'z' || '0' <= r && r <= '9' {
			return r
		}
		return -1
	}, name)
	switch {
	case name == "":
		return ""
	case name == protocol.HeaderTraceParent || name == protocol.HeaderTraceState:
		return name
	case name == "contenttype" || marked && name == "datacontenttype":
		return protocol.HeaderContentType
	case slices.Contains(reservedNames, name) && (!marked || strings.HasSuffix(name, "attributes")):
		name = "attr" + name
	}
	return cmp.Or(protocol.OptionOf(protocol.HeaderCloudEvent+name), protocol.HeaderCloudEvent+name)
}

// appHeadersOf renames and omits nothing, because the job must have the digest of a direct submission.
func appHeadersOf(m Message) map[string]string {
	headers := make(map[string]string, len(m.Attributes)+2)
	maps.Copy(headers, m.Attributes)
	if m.ContentType != "" {
		headers[protocol.HeaderContentType] = m.ContentType
	}
	if m.Key != "" {
		headers[protocol.HeaderKey] = m.Key
	}
	if unique, err := url.PathUnescape(headers[protocol.HeaderUnique]); err == nil && unique != "" { // as in an HTTP request
		headers[protocol.HeaderUnique] = unique
	}
	if jobid.OfApp(m.AppKey) != m.AppKey {
		headers[jobid.KeyHeader] = m.AppKey
	}
	return headers
}

// headersOf returns headers within the protocol's limits for any attributes, unless the scheduling
// options alone exceed them or the message has an AppKey.
func headersOf(m Message) map[string]string {
	if m.AppKey != "" {
		return appHeadersOf(m)
	}
	type attribute struct{ name, header, value string }
	attributes := make([]attribute, 0, len(m.Attributes)+1)
	for name, value := range m.Attributes {
		attributes = append(attributes, attribute{name, headerOf(name), value})
	}
	// Small attributes go first, so that one large one displaces no other.
	rank := func(a attribute) int {
		if !strings.HasPrefix(a.header, protocol.HeaderCloudEvent) && a.header != "" {
			return -1
		}
		return len(a.name) + len(a.value)
	}
	slices.SortFunc(attributes, func(a, b attribute) int { return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.name, b.name)) })
	if m.ContentType != "" {
		attributes = slices.Insert(attributes, 0, attribute{protocol.HeaderContentType, protocol.HeaderContentType, m.ContentType})
	}
	if m.Key != "" {
		attributes = slices.Insert(attributes, 0, attribute{protocol.HeaderKey, protocol.HeaderKey, m.Key})
	}

	headers := make(map[string]string, min(len(attributes), protocol.MaxHeaders))
	room, omitted := protocol.MaxHeaderBytes-reservedBytes, 0
	var more []string
	for _, a := range attributes {
		value := textOf(a.value)
		earlier, taken := headers[a.header]
		if taken && earlier == value {
			continue
		}
		if a.header != "" && !taken && len(headers) < protocol.MaxHeaders-reservedHeaders {
			// A job must not run without one of its options.
			if size := len(a.header) + len(value); size <= room || protocol.OptionOf(a.header) != "" {
				headers[a.header], room = value, room-size
				continue
			}
		}
		if member := quote(textOf(a.name)) + ":" + quote(value); len(member) < room {
			more, room = append(more, member), room-len(member)-1
		} else {
			omitted++
		}
	}
	if len(more) > 0 {
		headers[headerMore] = "{" + strings.Join(more, ",") + "}"
	}
	if omitted > 0 {
		headers[headerOmitted] = strconv.Itoa(omitted)
	}
	return headers
}

// textOf returns a value that a header can carry. CloudEvents writes binary values in base64 too.
func textOf(value string) string {
	if utf8.ValidString(value) && !strings.ContainsFunc(value, func(r rune) bool { return r < ' ' && r != '\t' || r == 0x7f }) {
		return value
	}
	return base64.StdEncoding.EncodeToString([]byte(value))
}

func quote(text string) string {
	quoted, _ := json.Marshal(text) // a string always encodes
	return string(quoted)
}
