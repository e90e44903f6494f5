package intake

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// rawEvent is an event in JSON format, or the body that came with the headers in binary mode.
type rawEvent struct {
	raw    []byte
	binary http.Header
}

// legacyJob returns the job that release 0.1.0 made of an event with the CloudEvents SDK, without its
// time. It returns false if that release refused the event. The fuzz tests compare the reader with it.
func (d rawEvent) legacyJob() (protocol.Job, bool) {
	var e cloudevents.Event
	media := typeJSON
	switch {
	case len(d.raw) == 0:
		return protocol.Job{}, false
	case d.binary != nil:
		e, media = legacyBinary(d.binary, d.raw), defaultContentType
	case !legacyStructured(d.raw, &e):
		return protocol.Job{}, false
	}
	if e.SpecVersion() != specVersion || e.Validate() != nil {
		return protocol.Job{}, false
	}
	attributes := map[string]string{
		"specversion": specVersion, "id": e.ID(), "source": e.Source(), "type": e.Type(), "subject": e.Subject(), "dataschema": e.DataSchema(),
	}
	for name, value := range e.Extensions() {
		attributes[name] = fmt.Sprint(value)
	}
	headers := map[string]string{protocol.HeaderContentType: cmp.Or(e.DataContentType(), media)}
	for name, value := range attributes {
		if value != "" {
			headers[protocol.HeaderCloudEvent+name] = value
		}
	}
	job := protocol.Job{MessageID: eventID(e.Source(), e.ID()), Headers: headers, Payload: bytes.Clone(e.Data())}
	return job, job.Validate(0) == nil
}

// spacedBase64 matches white space that the SDK can trip over and that the first release skipped.
var spacedBase64 = regexp.MustCompile(`"data_base64"\s*:\s+`)

// legacyStructured decodes raw into e and reports whether it could.
func legacyStructured(raw []byte, e *cloudevents.Event) bool {
	defer func() { _ = recover() }() // the SDK panics on some invalid events, such as "data_base64": 1
	err := json.Unmarshal(raw, e)
	if err != nil && e.DataBase64 {
		err = json.Unmarshal(spacedBase64.ReplaceAll(raw, []byte(`"data_base64":`)), e)
	}
	return err == nil
}

// legacyBinary leaves invalid attributes for the event's Validate to report.
func legacyBinary(header http.Header, body []byte) cloudevents.Event {
	if header.Get(headerSpec) != specVersion {
		return cloudevents.Event{}
	}
	e := cloudevents.New(specVersion)
	setters := map[string]func(string){
		"id": e.SetID, "source": e.SetSource, "type": e.SetType, "subject": e.SetSubject, "dataschema": e.SetDataSchema,
	}
	for key, values := range header {
		name, isAttribute := strings.CutPrefix(strings.ToLower(key), protocol.HeaderCloudEvent)
		switch {
		case !isAttribute || name == "specversion" || name == "time":
		case len(values) != 1:
			return cloudevents.Event{}
		case setters[name] != nil:
			setters[name](percentDecode(values[0]))
		default:
			e.SetExtension(name, percentDecode(values[0]))
		}
	}
	e.SetDataContentType(header.Get("Content-Type"))
	e.DataEncoded = body
	return e
}
