package launcher

import (
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/workpulling/workpulling/runtime/protocol"
	appv1 "github.com/workpulling/workpulling/runtime/protocol/app/v1"
)

// attributePrefix starts the name of every variable that a submitter can influence, so that a job
// cannot set PATH, LD_PRELOAD or the like.
const attributePrefix = "WORKPULLING_CE_"

// attributeHeader matches the headers with a valid CloudEvents attribute name.
var attributeHeader = regexp.MustCompile(`^` + protocol.HeaderCloudEvent + `([a-z0-9]+)$`)

// environment returns the variables of the command for a delivery. The producer limits a job's
// headers to far less than an environment can hold.
func environment(inherited []string, d *appv1.Delivery, helper helperVariables) []string {
	headers := map[string]string{}
	for _, header := range d.GetHeaders() {
		headers[header.GetKey()] = header.GetValue()
	}
	own := map[string]string{
		"WORKPULLING_MESSAGE_ID":   d.GetMessageId(),
		"WORKPULLING_NAMESPACE":    d.GetNamespace(),
		"WORKPULLING_FLOW":         d.GetFlow(),
		"WORKPULLING_ATTEMPT":      strconv.Itoa(int(d.GetAttempt())),
		"WORKPULLING_REDELIVERED":  strconv.FormatBool(d.GetRedelivered()),
		"WORKPULLING_CONTENT_TYPE": headers[protocol.HeaderContentType],
		"WORKPULLING_KEY":          protocol.KeyOf(headers),
		"WORKPULLING_PRIORITY":     protocol.PriorityOf(headers).String(),
		"WORKPULLING_EXPIRES":      headers[protocol.HeaderExpires],
		"TRACEPARENT":              headers[protocol.HeaderTraceParent],
		"TRACESTATE":               headers[protocol.HeaderTraceState],
		"PATH":                     helper.dir,
		envHelperSocket:            helper.socket,
		envHelperToken:             helper.token,
	}
	for key, value := range headers {
		if match := attributeHeader.FindStringSubmatch(key); match != nil {
			own[attributePrefix+strings.ToUpper(match[1])] = value
		}
	}
	var environ []string
	for _, pair := range inherited {
		name, value, _ := strings.Cut(pair, "=")
		if _, replaced := own[name]; name == "PATH" && value != "" {
			own[name] = value + ":" + helper.dir
		} else if !replaced && !strings.HasPrefix(name, attributePrefix) {
			environ = append(environ, pair)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(own)) {
		// A variable cannot hold a NUL.
		environ = append(environ, name+"="+strings.ReplaceAll(own[name], "\x00", "\uFFFD"))
	}
	return environ
}
