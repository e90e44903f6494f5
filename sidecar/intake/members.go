package intake

import (
	"bytes"
	"encoding/base64"
	"encoding/json/jsontext"

	"github.com/workpulling/workpulling/internal/base/cloudevents"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// members collects an event in the JSON format. Of members with the same name the last one counts.
type members struct {
	event
	// rawData and rawBase64 are the JSON values of data and data_base64, nil if absent.
	rawData, rawBase64 []byte
	err                error // about the first member that was refused
}

func (m *members) clear() { *m = members{extensions: m.extensions[:0]} }

// add takes one member with its JSON value.
func (m *members) add(name, value []byte) error {
	switch string(name) {
	case "data":
		m.rawData = value
		return nil
	case "data_base64":
		m.rawBase64 = value
		return nil
	}
	text := value // an extension's number or boolean is kept as it was written
	switch {
	case bytes.EqualFold(name, []byte("data")):
		return malformed("the member %q must be spelled in lower case", name)
	case isNull(value):
		text = nil
	case value[0] == '"':
		var err error
		if text, err = unquote(value); err != nil {
			return malformed("the attribute %.64q has an unpaired surrogate", name)
		}
	case attributeOf(name) >= 0:
		return malformed("the attribute %q must be a JSON string", name)
	case value[0] == '{' || value[0] == '[':
		return malformed("the attribute %.64q must be a string, a number or a boolean; objects and arrays belong in \"data\"", name)
	}
	return m.set(name, text)
}

// job returns the job of the collected event.
func (m *members) job(maker *maker) (protocol.Job, error) {
	if m.err != nil {
		return protocol.Job{}, m.err
	}
	if err := m.decodeData(); err != nil {
		return protocol.Job{}, err
	}
	return maker.job(&m.event)
}

// decodeData copies the event's data out of the body (JSON event format, section 3.1.2).
func (m *members) decodeData() error {
	switch {
	case !isNull(m.rawBase64):
		return m.decodeBase64()
	case m.rawData != nil && cloudevents.DeclaresJSON(string(m.core[attributeContentType])):
		// Line breaks in JSON are white space, and a job must not depend on how a file ends its lines.
		m.data, m.isJSON = bytes.ReplaceAll(m.rawData, []byte("\r\n"), []byte("\n")), true
	case isNull(m.rawData):
	case m.rawData[0] == '"':
		m.data, _ = jsontext.AppendUnquote(nil, m.rawData) // an unpaired surrogate becomes U+FFFD
	default:
		return malformed(`the member "data" must be a JSON string, because "datacontenttype" is neither */json nor */*+json`)
	}
	return nil
}

func (m *members) decodeBase64() error {
	if !isNull(m.rawData) {
		return malformed(`the members "data" and "data_base64" exclude each other`)
	}
	if m.rawBase64[0] != '"' {
		return malformed(`the member "data_base64" must be a JSON string`)
	}
	text, err := unquote(m.rawBase64)
	if err == nil {
		m.data, err = base64.StdEncoding.AppendDecode(nil, text)
	}
	if err != nil {
		return malformed(`the member "data_base64" must be standard Base64 with padding: %v`, err)
	}
	return nil
}

// isNull reports whether a JSON value is null or absent.
func isNull(value []byte) bool { return len(value) == 0 || value[0] == 'n' }

// unquote returns the text of a JSON string, without copying it unless it has escapes.
func unquote(value []byte) ([]byte, error) {
	if bytes.IndexByte(value, '\\') < 0 {
		return value[1 : len(value)-1], nil
	}
	return jsontext.AppendUnquote(nil, value)
}
