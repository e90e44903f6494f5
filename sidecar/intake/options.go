package intake

import (
	"bytes"
	"net/http"
	"strings"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// reservedPrefix starts the names of this project's headers and CloudEvents extensions.
const reservedPrefix = "workpulling"

// notOptions are the reserved names that a request may carry besides options: those of a sender,
// a standby's headers, and a delivery's headers, which a handler may pass on to another flow.
var notOptions = map[string]bool{
	strings.ToLower(headerReplace): true, strings.ToLower(headerCompare): true, strings.ToLower(headerBatch): true,
	strings.ToLower(headerResume): true, strings.ToLower(headerCancellations): true, extensionFile: true, strings.ToLower(headerType): true,
	strings.ToLower(headerHop): true, strings.ToLower(headerNeighbour): true, strings.ToLower(headerReplaceJob): true,
	"ce-workpullingmessageid": true, "ce-workpullingattempt": true, "ce-workpullingsequence": true, "ce-workpullingredelivered": true,
	"workpulling-job-url": true, "workpulling-checkpoint-bytes": true, "workpulling-max-log-bytes": true, "workpulling-worker-token": true,
	protocol.HeaderFailed: true, protocol.HeaderFailureReason: true, "workpulling-limited": true,
	strings.ToLower(headerAfter): true, strings.ToLower(headerFanOut): true, strings.ToLower(headerScope): true, waits.FinalStepHeader: true,
	strings.ToLower(headerParent): true,
}

func hasPrefixFold(text, prefix string) bool {
	return len(text) >= len(prefix) && strings.EqualFold(text[:len(prefix)], prefix)
}

// optionNamed returns the option that a reserved name in lower case stands for, or "" for one of
// notOptions.
func optionNamed(name string) (string, error) {
	option := protocol.OptionOf(name)
	if option == "" && !notOptions[name] {
		return "", malformed("the option %.64s is unknown; the options are Workpulling-Not-Before, -Delay, -Expires, -Priority, -Key and -Unique, "+
			"and the extensions of the same names without hyphens", name)
	}
	return option, nil
}

// requestOptions returns the options in a request's headers, which apply to each of its jobs. It
// leaves out the attributes of an event in binary mode.
func requestOptions(header http.Header) (map[string]string, error) {
	var options map[string]string
	for name, values := range header {
		extension := hasPrefixFold(name, protocol.HeaderCloudEvent+reservedPrefix)
		if extension && isBinary(header) || !extension && !hasPrefixFold(name, reservedPrefix) {
			continue
		}
		option, err := optionNamed(strings.ToLower(name))
		if err != nil {
			return nil, err
		} else if option == "" {
			continue
		}
		value := values[0]
		if extension {
			value = percentDecode(unquoteHeader(value))
		} else if option == protocol.HeaderKey || option == protocol.HeaderUnique {
			value = percentDecode(value) // as a handler receives it
		}
		if other, ok := options[option]; len(values) > 1 || ok && other != value {
			return nil, malformed("the option %s is given more than once", option)
		}
		if options == nil {
			options = map[string]string{}
		}
		options[option] = value
	}
	return options, nil
}

func isBinary(header http.Header) bool {
	kind := mediaType(header)
	return header.Get(headerSpec) != "" && kind != typeEvent && kind != typeEventBatch
}

// hasEvents reports whether a request may carry CloudEvents instead of a plain body.
func hasEvents(header http.Header) bool {
	kind := mediaType(header)
	return header.Get(headerKey) == "" || header.Get(headerSpec) != "" || kind == typeEvent || kind == typeEventBatch
}

// checkRequestOptions refuses a whole batch or stream for a bad header. Whether options agree with
// each other can depend on the time, so that is checked for each job, which may be a repeat.
func checkRequestOptions(header http.Header) error {
	if types := header[headerType]; len(types) > 1 || len(types) == 1 && types[0] == "" {
		return malformed("the header %s must name one type", headerType)
	} else if len(types) == 1 && hasEvents(header) {
		return malformed("the header %s needs the header %s and a plain body; a CloudEvent has its own type", headerType, headerKey)
	}
	options, err := requestOptions(header)
	for option, value := range options {
		if _, err := protocol.ParseSchedule(map[string]string{option: value}, time.Now()); err != nil { //nolint:forbidigo // the result is not used
			return err
		}
	}
	return err
}

// checkReserved refuses an extension that is an unknown, empty or repeated option.
func (e *event) checkReserved(name, value []byte) error {
	option, err := optionNamed(protocol.HeaderCloudEvent + string(name))
	if option == "" {
		return err
	}
	if value != nil && len(value) == 0 { // nil is JSON's null
		return malformed("the option %s is empty", name)
	}
	for _, x := range e.extensions {
		if bytes.Equal(x.name, name) {
			return malformed("the option %s is given more than once", name)
		}
	}
	return nil
}
