package handler

import (
	"cmp"
	"context"
	"errors"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/base/timetext"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	// HeaderOutcome lets the app say "reject" with any status: the job goes to the dead letters at once.
	HeaderOutcome = "Workpulling-Outcome"
	// HeaderReason lets the app give a short reason that a person will read with the dead letter. It must hold no payload.
	HeaderReason = "Workpulling-Reason"
	// HeaderReplaceWorker with the value true asks for a new worker, with any status.
	HeaderReplaceWorker = "Workpulling-Replace-Worker"
	// HeaderMessageID, HeaderAttempt, HeaderStoreSequence and HeaderRedelivered tell the app what the CloudEvents attributes have
	// no standard name for. MessageID is the deduplication key. As every attribute, they are percent-encoded where they are not plain ASCII.
	HeaderMessageID     = "Ce-Workpullingmessageid"
	HeaderAttempt       = "Ce-Workpullingattempt"
	HeaderStoreSequence = "Ce-Workpullingsequence"
	HeaderRedelivered   = "Ce-Workpullingredelivered"

	// headerFlow names the job's flow. It also tells an SDK that the next two headers are understood.
	// A handler may pass its headers on, and released intakes refuse unknown ones that start with Workpulling.
	headerFlow = "X-Workpulling-Flow"
	// headerMaxAttempts gives a failed job a lower limit than its flow's.
	headerMaxAttempts = "Workpulling-Max-Attempts"
	// headerLastAttempt is sent with the last counted attempt that the flow allows. It has the prefix
	// of headerFlow for the same reason.
	headerLastAttempt = "X-Workpulling-Last-Attempt"
	// headerLimited says that the producer applies what the job's task has declared.
	headerLimited = "Workpulling-Limited"
	// headerApplied names the options of the app's own table that the producer applies. It has the prefix of headerFlow too.
	headerApplied = "X-Workpulling-Applied"
	// headerWorkerToken proves to the app that a job comes from its own sidecar.
	headerWorkerToken = "Workpulling-Worker-Token"
	// headerUninterrupted with the value true says that the work was not told to stop, although the
	// job URL may have said so: an SDK watches that URL for every job.
	headerUninterrupted = "Workpulling-Uninterrupted"
	// headerResultOmitted says why a success has no result.
	headerResultOmitted = "Workpulling-Result-Omitted"

	// OutcomeReject is the value of HeaderOutcome that is understood.
	OutcomeReject = "reject"
)

// Target says where the app listens.
type Target struct {
	// Host is 127.0.0.1 where it is empty.
	Host string
	Port int32
	Path string
}

// URL is where deliveries are posted: always on loopback, for the app shares the pod.
func (t Target) URL() string {
	return "http://" + t.Address() + "/" + strings.TrimPrefix(t.Path, "/")
}

// Address is the app's host and port.
func (t Target) Address() string {
	return net.JoinHostPort(t.host(), strconv.Itoa(int(t.Port)))
}

func (t Target) host() string { return cmp.Or(t.Host, "127.0.0.1") }

// HTTP posts deliveries to the app. It implements endpoint.Handler.
type HTTP struct {
	// DisconnectAfter returns how long to wait for the answer to an abandoned attempt; 0, the default,
	// is without limit. Set it before the first call of a method.
	DisconnectAfter func() time.Duration
	// ReserveResult, if set, waits for memory before a large result of at most that size is read. Set it
	// before the first call of a method.
	ReserveResult func(bytes int64) (release func())
	// OutcomeOfStatus returns Rejected or Delayed for a status that the pool gives that meaning, and
	// otherwise 0. Set it before the first call of a method.
	OutcomeOfStatus func(status int) protocol.Outcome
	// WorkerToken, if set, is sent with each job. Set it before the first call of a method.
	WorkerToken string
	// Log receives warnings about the app's answers. Set it before the first call of a method.
	Log logr.Logger

	connections *connections
	reports     *reportServer
	target      func() Target
	address     *atomic.Pointer[address] // of the target that was met last
	// unreachable is told about a failed dial, so that demand stops before the next probe.
	unreachable func()
	source      string
	flow        string // may be empty
	busy        *busyBackoff
	// streamWarning is given for the first event stream that confirms a job.
	streamWarning *sync.Once
	// lifetime ends running requests when the sidecar stops for good.
	lifetime context.Context
}

// New returns a handler that posts to whatever target says at that moment. source is the ce-source of jobs that came without one.
// Requests outlive the context of their attempt and end with lifetime. unreachable may be nil.
func New(lifetime context.Context, source string, target func() Target, unreachable func()) *HTTP {
	if unreachable == nil {
		unreachable = func() {}
	}
	return &HTTP{
		DisconnectAfter: func() time.Duration { return 0 },
		OutcomeOfStatus: func(int) protocol.Outcome { return 0 },
		busy:            &busyBackoff{},
		streamWarning:   &sync.Once{},
		connections:     newConnections(lifetime),
		reports:         newReportServer(lifetime),
		target:          target,
		address:         new(atomic.Pointer[address]),
		unreachable:     unreachable,
		source:          source,
		lifetime:        lifetime,
	}
}

// ServePool makes GET /pool under a job's URL answer with what current returns. Without it, the
// route does not exist. Call it before the first call of Handle.
func (h *HTTP) ServePool(current func() (concurrency int, flows []string)) { h.reports.pool = current }

// From returns a handler like h, with the connections of h, for jobs of another source. If that
// ends in /flows/NAME, the app is told the flow's name.
func (h *HTTP) From(source string) *HTTP {
	other := *h
	other.source = source
	_, other.flow, _ = strings.Cut(strings.TrimPrefix(source, "/namespaces/"), "/flows/")
	return &other
}

// Handle posts one delivery and maps the answer to its outcome. The request outlasts ctx, and after
// the timeout it goes on for DisconnectAfter. A cancellation leaves the connection alone: many
// servers drop a closed or half-closed one while their handler continues, and then nothing would
// show when it has stopped.
func (h *HTTP) Handle(ctx context.Context, d protocol.Delivery) endpoint.Result {
	began := now()
	to, err := h.where()
	if err != nil {
		return endpoint.Result{Outcome: protocol.Nacked, Reason: "the handler's address is not valid"}
	}
	for {
		c, err := h.connections.take(to)
		if err != nil {
			h.unreachable()
			return endpoint.Result{Outcome: protocol.HandedBack, Reason: "the app does not listen on " + to.dial}
		}
		if c.jobURL, err = h.reports.add(openRequest{ctx: ctx, conn: c, checkpoint: d.Job.Checkpoint}); err != nil {
			c.Close()
			return endpoint.Result{Outcome: protocol.HandedBack, Reason: err.Error()}
		}
		used := c.used
		c.handler = h
		c.log = endpoint.AttemptOf(ctx).Log()
		result, reusable, err := c.exchangeOrDisconnect(ctx, h.DisconnectAfter(), &d)
		h.reports.remove(c)
		if late := ctx.Err() != nil; late && !c.mayHaveStopped.Load() && !draining(ctx) {
			result.Uninterrupted = true
		}
		if reusable {
			h.connections.put(c)
		} else {
			c.Close()
		}
		switch {
		case err == nil:
			return h.busy.pace(ctx, result, began)
		case used && errors.Is(err, errUnwritten):
			continue // the app never saw it
		case h.lifetime.Err() != nil:
			return endpoint.Result{Outcome: protocol.Nacked, Reason: reasonStopped}
		}
		return endpoint.Result{Outcome: protocol.Nacked, Reason: "the connection to the handler broke", Interrupted: true}
	}
}

// draining reports whether the attempt's worker drains. A drain ends with SIGTERM for the app, and does
// not wait for a hung handler.
func draining(ctx context.Context) bool {
	notice, _ := openRequest{ctx: ctx}.notice()
	return notice.Draining
}

// forcedGrace lets the notice of a forced cancellation reach the app before the sidecar disconnects.
const forcedGrace = 250 * time.Millisecond

// disconnectGrace is how long the answer to an abandoned attempt is awaited.
func disconnectGrace(ctx context.Context, usual time.Duration) time.Duration {
	if endpoint.AttemptOf(ctx).Forced() {
		return min(usual, forcedGrace)
	}
	return usual
}

// where is the address to post to.
func (h *HTTP) where() (*address, error) {
	target := h.target()
	if known := h.address.Load(); known != nil && known.target == target {
		return known, nil
	}
	to, err := newAddress(target)
	if err == nil {
		h.address.Store(to)
	}
	return to, err
}

// forwarded lets the attributes of the event, content type and trace context through; nothing else but options reaches the app, whichever way.
// In particular Idempotency-Key must not: Go's transport replays requests that bear it.
func forwarded(key string) bool {
	switch key {
	case protocol.HeaderContentType, protocol.HeaderTraceParent, protocol.HeaderTraceState:
		return true
	}
	return strings.HasPrefix(key, protocol.HeaderCloudEvent)
}

// options are the scheduling options that the app is told, under one name however they were
// submitted. of returns "" for the default.
var options = [...]struct {
	key string
	of  func(headers map[string]string) string
}{
	{protocol.HeaderKey, protocol.KeyOf},
	{protocol.HeaderPriority, func(headers map[string]string) string {
		if priority := protocol.PriorityOf(headers); priority != protocol.PriorityNormal {
			return priority.String()
		}
		return ""
	}},
}

// attributeExpires is the spelling of protocol.HeaderExpires as a CloudEvents extension.
const attributeExpires = protocol.HeaderCloudEvent + "workpullingexpires"

// expiryOf returns the value of protocol.HeaderExpires that the app is told, or "". It also replaces
// attributeExpires, because a flow refuses headers that are passed on to it if the two differ.
func expiryOf(d *protocol.Delivery) string {
	return timetext.FormatTime(d.Expires)
}
