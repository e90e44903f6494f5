package intake

import (
	"bytes"
	"mime"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

const specVersion = "1.0"

// Indexes of coreAttributes.
const (
	attributeVersion = iota
	attributeID
	attributeSource
	attributeType
	attributeSubject
	attributeTime
	attributeContentType
	attributeSchema
)

// coreAttribute is an attribute that the CloudEvents specification defines.
type coreAttribute struct {
	name, header string
	required     bool
	// normalize returns the stored form of a value, and whether the value follows rule.
	normalize func(string) (string, bool)
	rule      string
}

var coreAttributes = [...]coreAttribute{
	attributeVersion:     {"specversion", "ce-specversion", true, supportedVersion, "must be 1.0, the supported version of the specification"},
	attributeID:          {"id", "ce-id", true, notBlank, "must not be blank"},
	attributeSource:      {"source", "ce-source", true, reference, "must be a URI reference, such as /shop/orders"},
	attributeType:        {"type", "ce-type", true, notBlank, "must not be blank"},
	attributeSubject:     {"subject", "ce-subject", false, notBlank, "must not be blank"},
	attributeTime:        {"time", "ce-time", false, timestamp, "must be an RFC 3339 timestamp with a T and a zone, such as 2026-01-31T12:00:00Z"},
	attributeContentType: {"datacontenttype", protocol.HeaderContentType, false, contentType, "(Content-Type in binary mode) must be a media type, such as text/plain"},
	attributeSchema:      {"dataschema", "ce-dataschema", false, absoluteURI, "must be an absolute URI"},
}

// attributeOf returns the index of a core attribute, or -1 for any other name.
func attributeOf(name []byte) int {
	for at := range coreAttributes {
		if coreAttributes[at].name == string(name) {
			return at
		}
	}
	return -1
}

// event is a CloudEvent from any content mode, before its values are checked. An empty value is an
// absent attribute. Attributes may refer to the request's body; data does not.
type event struct {
	core       [len(coreAttributes)][]byte
	extensions []extension
	data       []byte
	isJSON     bool // data is a JSON value, even if no content type says so
}

type extension struct{ name, value []byte }

// set adds or replaces an attribute. Names of extensions are folded to lower case.
func (e *event) set(name, value []byte) error {
	if at := attributeOf(name); at >= 0 {
		e.core[at] = value
		return nil
	}
	if len(name) == 0 || bytes.ContainsFunc(name, func(r rune) bool {
		return (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && (r < '0' || r > '9')
	}) {
		return malformed("the attribute name %.64q must consist of the letters a-z and the digits 0-9", name)
	}
	lower := bytes.ToLower(name)
	if attributeOf(lower) >= 0 {
		return malformed("the attribute %q must be spelled in lower case", name)
	}
	if bytes.HasPrefix(lower, []byte(reservedPrefix)) {
		if err := e.checkReserved(lower, value); err != nil {
			return err
		}
	}
	e.extensions = slices.DeleteFunc(e.extensions, func(x extension) bool { return bytes.Equal(x.name, lower) })
	if len(value) > 0 {
		e.extensions = append(e.extensions, extension{lower, value})
	}
	if len(e.extensions) > protocol.MaxHeaders {
		return malformed("the event has more than %d attributes", protocol.MaxHeaders)
	}
	return nil
}

// messageID returns the id of an event that may be invalid, or "" if its id or source is.
func (e *event) messageID() string {
	source, validSource := reference(string(e.core[attributeSource]))
	if id, valid := notBlank(string(e.core[attributeID])); valid && validSource {
		return eventID(source, id)
	}
	return ""
}

func supportedVersion(text string) (string, bool) { return text, text == specVersion }

func notBlank(text string) (string, bool) { return text, strings.TrimSpace(text) != "" }

// reference returns the usual spelling of a URI reference.
func reference(text string) (string, bool) {
	parsed, err := url.Parse(text)
	if err != nil {
		return "", false
	}
	return notBlank(parsed.String())
}

func absoluteURI(text string) (string, bool) {
	parsed, err := url.Parse(text)
	if err != nil {
		return "", false
	}
	return parsed.String(), parsed.IsAbs()
}

func contentType(text string) (string, bool) {
	_, _, err := mime.ParseMediaType(text)
	return text, err == nil
}

// timestamp also accepts what RFC 3339 allows and package time does not: lower case and leap
// seconds. The zero time, which Go and .NET programs send for an unset field, is dropped.
func timestamp(text string) (string, bool) {
	text = strings.ToUpper(text)
	const seconds = len("2006-01-02T15:04:")
	if len(text) > seconds && strings.HasPrefix(text[seconds:], "60") {
		_, err := time.Parse(time.RFC3339Nano, text[:seconds]+"59"+text[seconds+2:])
		return text, err == nil
	}
	at, err := time.Parse(time.RFC3339Nano, text)
	if at.IsZero() {
		return "", err == nil
	}
	return at.Format(time.RFC3339Nano), true
}
