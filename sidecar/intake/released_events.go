package intake

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"strings"

	cloudevents "github.com/cloudevents/sdk-go/v2/event"
	"github.com/go-json-experiment/json/jsontext"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// The legacy form of an event is the job that the first release made of it with the CloudEvents
// SDK. It can differ from today's job in its digest and, in binary mode, in its id. Queues still
// hold such jobs, so the form is computed to recognise their repeats.

// useLegacyForm replaces d by its legacy form if that is stored, or by the error of a failed
// look-up. It reports whether it has replaced d.
func (i *Intake) useLegacyForm(ctx context.Context, d *decoded) bool {
	job, ok := d.legacyJob()
	if !ok {
		return false
	}
	state, err := i.options.Flow.Lookup(ctx, job.MessageID)
	if errors.Is(err, endpoint.ErrNotFound) || err == nil && !endpoint.Repeats(job, state.Digest) {
		return false
	}
	*d = decoded{job: job, err: err}
	return true
}

// idChanged reports whether the legacy form has another id, as it has for a quoted header.
func (d *decoded) idChanged() bool {
	return d.binary != nil && (strings.HasPrefix(d.binary.Get("Ce-Source"), `"`) ||
		strings.TrimSpace(percentDecode(d.binary.Get("Ce-Id"))) != d.job.Headers["ce-id"])
}

// legacyJob returns the legacy form without its time, which no digest covers. It returns false if
// the first release refused the event.
func (d *decoded) legacyJob() (protocol.Job, bool) {
	var e cloudevents.Event
	media := typeJSON
	switch {
	case len(d.raw) == 0:
		return protocol.Job{}, false
	case d.binary != nil:
		e, media = legacyBinary(d.binary, d.raw), defaultContentType
	case !fewScalarAttributes(d.raw) || !legacyStructured(d.raw, &e):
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

// maxLegacyMembers is far above protocol.MaxHeaders, because null and empty members made no header.
const maxLegacyMembers = 1000

// fewScalarAttributes reports whether the first release could have stored an event of this shape.
// The SDK builds every array and object before it refuses them, at many times their size.
func fewScalarAttributes(raw []byte) bool {
	tokens := jsontext.NewDecoder(bytes.NewBuffer(raw), jsontext.AllowDuplicateNames(true), jsontext.AllowInvalidUTF8(true))
	if _, err := tokens.ReadToken(); err != nil {
		return false
	}
	for range maxLegacyMembers {
		name, err := tokens.ReadToken()
		if err != nil || name.Kind() == '}' {
			return err == nil
		}
		isData := name.String() == "data"
		value, err := tokens.ReadValue()
		if err != nil || !isData && (value.Kind() == '{' || value.Kind() == '[') {
			return false
		}
	}
	return false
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
