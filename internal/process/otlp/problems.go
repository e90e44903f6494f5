package otlp

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/go-logr/logr"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/internal/process/complaints"
)

const ignored = " is not valid; tracing continues without it"

var (
	errQueueFull = errors.New("the queue of spans was full")
	errNotNumber = errors.New("use a whole number without a unit")
)

// problemLog is the SDK's error handler and log sink. It logs each kind of problem once a minute.
type problemLog struct {
	log  logr.Logger
	pace *complaints.Pace
	// started separates errors in settings from errors of exports.
	started atomic.Bool
	dropped atomic.Uint32 // as last logged
}

func newProblemLog(log logr.Logger) *problemLog {
	return &problemLog{log: log, pace: complaints.NewPace(clock.RealClock{})}
}

// Handle implements otel.ErrorHandler.
func (p *problemLog) Handle(err error) {
	if !p.started.Load() {
		if p.pace.Due(err.Error()) {
			p.log.Error(err, variablesOf(err)+ignored)
		}
	} else if p.pace.Due("export") {
		p.log.Error(err, "Spans are lost; jobs are not affected. Check the collector, OTEL_EXPORTER_OTLP_ENDPOINT and OTEL_EXPORTER_OTLP_PROTOCOL")
	}
}

// sdkErrors maps a part of an error's text to the variables that cause it, because the SDK names
// none. The first match counts.
var sdkErrors = []struct {
	text      string
	variables []string
}{
	{"parse duration", exporterVariables("TIMEOUT")},
	{"parse headers", exporterVariables("HEADERS")},
	{"escape header", exporterVariables("HEADERS")},
	{"tls client cert", exporterVariables("CLIENT_CERTIFICATE")},
	{"tls client key pair", append(exporterVariables("CLIENT_CERTIFICATE"), exporterVariables("CLIENT_KEY")...)},
	{"tls client key", exporterVariables("CLIENT_KEY")},
	{"tls ca cert", exporterVariables("CERTIFICATE")},
	{"tls cert pool", exporterVariables("CERTIFICATE")},
	{"unsupported sampler", []string{"OTEL_TRACES_SAMPLER"}},
	{"sampler argument", []string{"OTEL_TRACES_SAMPLER_ARG"}},
	{"trace ID ratio", []string{"OTEL_TRACES_SAMPLER_ARG"}},
	{"partial resource", []string{"OTEL_RESOURCE_ATTRIBUTES"}},
	{"resource attribute value", []string{"OTEL_RESOURCE_ATTRIBUTES"}},
}

func exporterVariables(option string) []string {
	return []string{"OTEL_EXPORTER_OTLP_" + option, "OTEL_EXPORTER_OTLP_TRACES_" + option}
}

// variablesOf names the variables that are set and can have caused an error of the SDK.
func variablesOf(err error) string {
	for _, known := range sdkErrors {
		set := slices.DeleteFunc(slices.Clone(known.variables), func(name string) bool { return os.Getenv(name) == "" })
		if len(set) > 0 && strings.Contains(err.Error(), known.text) {
			return strings.Join(set, " or ")
		}
	}
	return "An OTEL_* variable"
}

// Error leaves the SDK's keys and values out, because they quote OTEL_EXPORTER_OTLP_HEADERS.
func (p *problemLog) Error(err error, message string, _ ...any) {
	if message != "parse url" { // readSettings has checked the endpoint, which may be a host and port
		p.Handle(fmt.Errorf("%s: %w", message, err))
	}
}

// Info looks for what the SDK reports only in debug messages: variables that hold no number, and
// the count of spans that the batch processor dropped.
func (p *problemLog) Info(_ int, message string, pairs ...any) {
	for pair := range slices.Chunk(pairs, 2) {
		if name, _ := pair[len(pair)-1].(string); strings.Contains(message, "number value expected") && p.pace.Due(name) {
			p.log.Error(errNotNumber, name+ignored)
		}
		total, isCount := pair[len(pair)-1].(uint32)
		if isCount && pair[0] == "total_dropped" && total > p.dropped.Load() && p.pace.Due("dropped") {
			p.dropped.Store(total)
			p.log.Error(errQueueFull, "Spans were dropped; jobs are not affected. Sample with OTEL_TRACES_SAMPLER, or raise OTEL_BSP_MAX_QUEUE_SIZE",
				"total", total)
		}
	}
}

func (*problemLog) Init(logr.RuntimeInfo)            {}
func (*problemLog) Enabled(int) bool                 { return true }
func (p *problemLog) WithName(string) logr.LogSink   { return p }
func (p *problemLog) WithValues(...any) logr.LogSink { return p }
