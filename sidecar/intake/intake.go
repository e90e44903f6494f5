package intake

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/go-logr/logr"
	"go.opentelemetry.io/otel/trace"
	"golang.org/x/sync/semaphore"

	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	protocolv1 "github.com/workpulling/workpulling/runtime/protocol/v1"
	"github.com/workpulling/workpulling/runtime/settings"
	"github.com/workpulling/workpulling/runtime/tracing"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Authorizer decides who a caller is and whether it may do what verb says; transport.Authenticator is one.
type Authorizer interface {
	AuthenticateSubmitter(ctx context.Context, token, verb string) (transport.Submitter, error)
}

// Options configure an Intake. Name, Producer and Authorizer are required.
type Options struct {
	// Name is the flow's name, as it stands in the path.
	Name string
	// Producer returns the flow's producer, or endpoint.ErrUnavailable while this process stands by.
	Producer   func() (*endpoint.Producer, error)
	Authorizer Authorizer
	// Neighbours lets callers in without a token, where the flow trusts its namespace; nil: nobody.
	Neighbours Neighbours
	// MaxPayload is the flow's limit for one payload in bytes; it may change (1 MiB where nil).
	MaxPayload func() int
	// PayloadLowered says why MaxPayload is below the flow's spec, or returns "". It may be nil.
	PayloadLowered func() string
	// LoweredLimits explains each size limit that is below the flow's spec, for the status. It may be nil.
	LoweredLimits func() []string
	// DispatchSuspended reports spec.suspendDispatch, for the status. It is nil if the producer lacks the setting.
	DispatchSuspended func() bool
	// Relay passes requests on while another process takes the jobs of the flow; nil where there is no other.
	Relay *Relay
	// Backup serves export and import; nil refuses them.
	Backup Backup
	// Halted reports whether the flow has failed permanently, to explain a 503. It may be nil.
	Halted func(context.Context) bool
	// LacksMemory reports whether the queue is not loaded for lack of memory, to explain a 503. It may be nil.
	LacksMemory func(context.Context) bool
	// Report returns what the operator is told, for the status. If it is nil, the status has only what
	// the producer knows.
	Report func(context.Context) (flowstate.Flow, *protocolv1.FlowStats, error)
	// Scheduler serves the flow's schedules; nil refuses to run them.
	Scheduler Scheduler
	// Volatile says that the queue does not survive a restart: 202 instead of 201.
	Volatile bool
	Log      logr.Logger
	// StoreTimeout bounds storing a submission (30 s). The time for ?wait is added to it.
	StoreTimeout time.Duration
	// StreamPatience is how long a line of a stream waits for credit before it is refused (30 s).
	StreamPatience time.Duration
	// LineTimeout is how long a line of a stream may take to arrive, and its answer to be taken (1 min).
	LineTimeout time.Duration
	// StreamTime bounds a stream as a whole (1 h), because its caller is checked once.
	StreamTime time.Duration
	// MemoryBytes bounds all bodies that are being handled (64 MiB); beyond it callers get 429.
	MemoryBytes int64
	// OnMemoryFull is told each time that MemoryBytes refuses a caller, for metrics.
	OnMemoryFull func()
	// Reserve, if set, admits a request that takes that much memory besides its body.
	Reserve func(bytes int64) (release func(), ok bool)
	// ReserveWait, if set, also has to admit a request that waits for a job. It should have less room
	// than Reserve. A request that it refuses is answered without the wait.
	ReserveWait func(bytes int64) (release func(), ok bool)
	// OnAnswer is told every status, for metrics.
	OnAnswer func(status int)
	// OnRefusal is told every refused identity.
	OnRefusal func(*transport.Refusal)
	// TracerProvider records a span for each submitted job; nil for none.
	TracerProvider trace.TracerProvider
}

// Intake serves one flow.
type Intake struct {
	options Options
	memory  *semaphore.Weighted
	tracer  *tracing.Tracer // nil without tracing

	backingUp *semaphore.Weighted
	polls     pollPacer
}

// New fills in the defaults of options that are left out.
func New(options Options) *Intake {
	if options.PayloadLowered == nil {
		options.PayloadLowered = func() string { return "" }
	}
	if options.MaxPayload == nil {
		options.MaxPayload = func() int { return settings.DefaultPayloadBytes }
	}
	options.StoreTimeout = settings.PositiveOr(options.StoreTimeout, 30*time.Second)
	options.StreamPatience = settings.PositiveOr(options.StreamPatience, 30*time.Second)
	options.LineTimeout = settings.PositiveOr(options.LineTimeout, time.Minute)
	options.StreamTime = settings.PositiveOr(options.StreamTime, time.Hour)
	options.MemoryBytes = settings.PositiveOr(options.MemoryBytes, 64<<20)
	unbounded := func(int64) (func(), bool) { return func() {}, true }
	if options.Reserve == nil {
		options.Reserve = unbounded
	}
	if options.ReserveWait == nil {
		options.ReserveWait = unbounded
	}
	if options.OnAnswer == nil {
		options.OnAnswer = func(int) {}
	}
	if options.OnRefusal == nil {
		options.OnRefusal = func(*transport.Refusal) {}
	}
	return &Intake{
		options: options, memory: semaphore.NewWeighted(options.MemoryBytes), backingUp: semaphore.NewWeighted(1),
		tracer: tracing.New(options.TracerProvider, options.Name),
	}
}

// Handler serves callers from anywhere: they present a token, or Neighbours know their address.
func (i *Intake) Handler() http.Handler {
	return i.routes(accessPolicy{relay: i.relayRemote, identify: i.caller})
}

// LocalHandler serves the app beside, over a Unix socket that nobody outside of the pod can reach: it acts as subject, the pod's
// own ServiceAccount, and may submit and look jobs up, and cancel its own and read their results. All else needs a token.
func (i *Intake) LocalHandler(subject string) http.Handler {
	app := jobs.AsApp(subject)
	return i.routes(accessPolicy{
		relay: func(w http.ResponseWriter, r *http.Request, verb string) bool {
			return jobs.Tokenless(verb) && i.options.Relay != nil && i.relayIfStandby(w, r, i.options.Relay.ownToken)
		},
		identify: func(ctx context.Context, _ *http.Request, verb string) (transport.Submitter, error) {
			return app(ctx, verb)
		},
	})
}

// accessPolicy is how one listener identifies and routes its callers.
type accessPolicy struct {
	// identify authenticates the sender of a request.
	identify func(ctx context.Context, r *http.Request, verb string) (transport.Submitter, error)
	// relay forwards a request if this process stands by, and reports whether it has responded.
	relay func(w http.ResponseWriter, r *http.Request, verb string) bool
}

// action handles an authorised request.
type action func(w http.ResponseWriter, r *http.Request, by jobs.Caller) error

func (i *Intake) routes(policy accessPolicy) http.Handler {
	mux := http.NewServeMux()
	route := func(pattern string, do action, rights ...string) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) { i.serve(w, r, policy, rights, do) })
	}
	route("POST /v1/flows/{flow}/jobs", i.submit, transport.VerbCreate)
	route("GET /v1/flows/{flow}/jobs/{id}", i.onJobs(i.lookUp), jobs.ToLookUp...)
	route("GET /v1/flows/{flow}/capabilities", i.onJobs(showCapabilities), jobs.ToGetCapabilities...)
	route("GET /v1/flows/{flow}/tasks", i.onJobs(showTasks), jobs.ToGetCapabilities...)
	route("GET /v1/flows/{flow}/jobs", i.onJobs(listJobs), jobs.ToList...)
	route("GET /v1/flows/{flow}/search", i.onJobs(i.searchJobs), jobs.ToReadPayload...)
	route("GET /v1/flows/{flow}/arguments", i.onJobs(listArguments), jobs.ToList...)
	route("GET /v1/flows/{flow}/status", i.onJobs(i.showStatus), jobs.ToList...)
	route("GET /v1/flows/{flow}/counts", i.onJobs(showCounts), jobs.ToList...)
	route("GET /v1/flows/{flow}/keys", i.onJobs(listKeys), jobs.ToList...)
	route("GET /v1/flows/{flow}/jobs/{id}/payload", i.onJob(i.readJobPayload), jobs.ToReadPayload...)
	route("GET /v1/flows/{flow}/jobs/{id}/result", i.onJob(i.readResult), jobs.ToReadResult...)
	route("DELETE /v1/flows/{flow}/jobs/{id}", i.onJob(i.cancelJob), jobs.ToCancel...)
	route("DELETE /v1/flows/{flow}/jobs", i.onJobs(i.cancelJobs), jobs.ToCancelMany...)
	route("POST /v1/flows/{flow}/jobs/cancel", i.onJobs(i.cancelJobs), jobs.ToCancelMany...)
	route("POST /v1/flows/{flow}/jobs/retry", i.onJobs(i.retryJobs), jobs.ToRun...)
	route("POST /v1/flows/{flow}/retries", i.onJobs(i.retryMatchingJobs), jobs.ToRetry...)
	route("POST /v1/flows/{flow}/jobs/{id}/run", i.changeJob(jobs.Service.RunNow), jobs.ToRun...)
	route("POST /v1/flows/{flow}/jobs/{id}/retry", i.changeJob(jobs.Service.RetryJob), jobs.ToRetry...)
	route("POST /v1/flows/{flow}/jobs/{id}/erase", i.changeJob(jobs.Service.Erase), jobs.ToErase...)
	route("POST /v1/flows/{flow}/schedules/{schedule}/run", i.runSchedule, jobs.ToRun...)
	route("GET /v1/flows/{flow}/batches", i.onJobs(listBatches), jobs.ToList...)
	route("GET /v1/flows/{flow}/batches/{batch}", i.onJobs(i.getBatch), jobs.ToGetBatch...)
	route("POST /v1/flows/{flow}/batches/{batch}/close", i.onJobs(closeBatch), jobs.ToCloseBatch...)
	route("GET /v1/flows/{flow}/batches/{batch}/jobs", i.onJobs(listBatchJobs), jobs.ToList...)
	route("GET /v1/flows/{flow}/batches/{batch}/results", i.onJobs(i.listBatchResults), jobs.ToReadResult...)
	route("POST /v1/flows/{flow}/batches/{batch}/cancel", i.onJobs(i.cancelBatch), jobs.ToCancel...)
	route("POST /v1/flows/{flow}/batches/{batch}/redrive", i.onJobs(i.redriveBatch), jobs.ToRedrive...)
	route("GET /v1/flows/{flow}/dead-letters", i.onJobs(listDeadLetters), jobs.ToListDeadLetters...)
	route("GET /v1/flows/{flow}/dead-letters/{sequence}", i.onJobs(showDeadLetter), jobs.ToListDeadLetters...)
	route("GET /v1/flows/{flow}/dead-letters/{sequence}/payload", i.onJobs(i.readDeadLetterPayload), jobs.ToReadDeadLetter...)
	route("POST /v1/flows/{flow}/dead-letters/redrive", i.decideMany(jobs.Redrive), jobs.ToRedrive...)
	route("POST /v1/flows/{flow}/dead-letters/drop", i.decideMany(jobs.Drop), jobs.ToDrop...)
	route("POST /v1/flows/{flow}/dead-letters/{sequence}/redrive", i.decideOne(jobs.Redrive), jobs.ToRedrive...)
	route("DELETE /v1/flows/{flow}/dead-letters/{sequence}", i.decideOne(jobs.Drop), jobs.ToDrop...)
	route("GET /v1/flows/{flow}/orphans", i.onJobs(listOrphans), jobs.ToListOrphans...)
	route("POST /v1/flows/{flow}/orphans/{sequence}/accept", i.onJobs(acceptOrphan), jobs.ToAcceptOrphan...)
	route("GET /v1/flows/{flow}/audit", i.onJobs(listAudit), jobs.ToListAudit...)
	route("GET /v1/flows/{flow}/export", i.backupAction(i.exportQueue), transport.VerbExport)
	route("POST /v1/flows/{flow}/import", i.backupAction(i.importQueue), transport.VerbImport)
	mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) { writeNoRoute(w, allowedMethods(mux, r)) })
	return i.instrument(mux)
}

func (i *Intake) serve(w http.ResponseWriter, r *http.Request, policy accessPolicy, rights jobs.Rights, do action) {
	if flow := r.PathValue("flow"); flow != i.options.Name {
		kindUnknownFlow.because("this intake serves the flow " + i.options.Name).write(w)
		return
	}
	if release, ok := i.admitWait(r); ok {
		defer release()
	} else if i.polls.pause(w, r) {
		return
	} else {
		r = withoutWait(w, r)
	}
	release, ok := i.options.Reserve(requestBytes)
	if !ok {
		tooManyRequests().write(w)
		return
	}
	defer release()
	if policy.relay(w, r, rights[0]) {
		return
	}
	caller, err := rights.Admit(r.Context(), func(ctx context.Context, verb string) (transport.Submitter, error) {
		return policy.identify(ctx, r, verb)
	})
	if err == nil {
		err = do(w, r, caller)
	}
	if err == nil {
		return
	}
	if refusal, ok := errors.AsType[*transport.Refusal](err); ok {
		i.options.OnRefusal(refusal)
	}
	if errors.Is(err, endpoint.ErrUnavailable) && i.options.Halted != nil && i.options.Halted(r.Context()) {
		err = kindUnavailable.because(haltedDetail).after(suspendedPause)
	}
	problemOf(err).answer(w, r)
}
