package promises

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	jobhistory "github.com/workpulling/workpulling/internal/base/history"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
)

const (
	flowName = "orders"
	idWindow = 10 * time.Second
	// retention outlasts every script, so no id may be forgotten.
	retention = 24 * time.Hour
	// resultBytes is the largest result. Two exceed the flow's bound, and the ids of a script do not.
	resultBytes = 128 << 10

	stepTimeout = 30 * time.Second
	stepPause   = 1500 * time.Millisecond
)

// app makes all calls.
var app = transport.Submitter{Subject: "app", App: true}

// world is a flow whose handlers run until a step ends them. It needs a synctest bubble.
type world struct {
	t *testing.T
	script
	history
	store  store
	faults queueFaults

	service      jobs.Service
	producer     atomic.Pointer[endpoint.Producer] // for the workers, which dial at any time
	stopProducer func()
	workers      []*worker
	// outbox is nil unless the backend has one.
	outbox      *outboxTable
	rowOutcomes []rowOutcome
	batches     []*batch

	// ending lets every handler succeed at once.
	ending atomic.Bool
	// undecided is set if a decision got no answer, so that the history may be wrong.
	undecided bool
}

// outcome is what a script has shown.
type outcome struct {
	broken    map[string]error
	unchecked bool
	taken     map[string]bool
	diary     string
}

// play runs a script, lets every job that can do so finish, and checks the promises.
func play(t *testing.T, data store, sc script) outcome {
	w := &world{t: t, script: sc, store: data}
	w.note("strict keys: %t, key by type: %t, attempts: %d", sc.strictKeys, sc.keyByType, sc.maxAttempts)
	w.startProducer()
	w.startWorker(perAccount)
	w.startWorker(perAccount)
	if data.outboxURL != "" {
		w.outbox = openOutbox(w, data.outboxURL)
		defer w.outbox.close()
	}
	defer w.stop()

	o := outcome{broken: map[string]error{}, taken: map[string]bool{}}
	for _, s := range sc.steps {
		if w.take(s) {
			o.taken[s.verb] = true
		}
	}
	w.finish()

	o.unchecked = w.undecided
	for sentence, check := range promises {
		// The other checks take an id for one job.
		meaningful := sentence == idsAreKept || !slices.ContainsFunc(w.calls, func(c *call) bool { return c.forgotten != 0 })
		if o.unchecked || !meaningful {
			continue
		}
		if err := check(w); err != nil {
			o.broken[sentence] = err
		}
	}
	o.diary = strings.Join(w.diary, "\n")
	return o
}

// take carries out a step, and reports whether it found something to act on.
func (w *world) take(s step) bool {
	ctx, cancel := context.WithTimeout(w.t.Context(), stepTimeout)
	defer cancel()
	before := w.now()
	stepKinds[s.verb].do(ctx, w, s)
	acted := w.now() > before
	if s.hurried || !acted {
		w.wait(0)
	} else {
		w.wait(stepPause)
	}
	return acted
}

// wait lets time pass, and returns when the flow is at rest and the calls have their states.
func (w *world) wait(d time.Duration) {
	synctest.Sleep(d)
	w.removeDrainedWorkers()
	w.observe()
}

// finish ends all faults, and waits for the jobs that need no person.
func (w *world) finish() {
	w.note("every handler succeeds from now on")
	w.faults.full.Store(false)
	w.ending.Store(true)
	for _, r := range w.running() {
		r.end <- success(1)
	}
	w.wait(stepPause)
	w.completeFanOuts()
	if w.outbox != nil {
		w.outbox.relay()
	}
	for range 60 {
		w.wait(10 * time.Second)
		if len(w.stuck()) == 0 {
			break
		}
	}
	w.wait(10 * time.Second) // for what follows the last job's end
}

func (w *world) stop() {
	for _, worker := range w.liveWorkers() {
		worker.kill()
	}
	w.stopProducer()
}

func (w *world) startProducer() {
	bounds := queue.ResultBounds{MaxAge: retention, MaxBytes: 3 * resultBytes / 2}
	config := delivery.DefaultControllerConfig()
	config.StrictKeys, config.MaxAttempts = w.strictKeys, w.maxAttempts
	config.KeyByType = w.keyByType
	config.BackoffInitial, config.BackoffMax = 10*time.Second, 10*time.Second
	config.Heartbeat, config.Deadline = 5*time.Second, 20*time.Second
	config.MaxResultBytes, config.History = resultBytes, jobhistory.Settings{Inputs: true}
	config.DeduplicationWindow, config.ExtendedWindow = idWindow, bounds

	q, err := w.store.open(w.t.Context())
	must(w.t, err)
	producer := endpoint.NewProducer(endpoint.ProducerOptions{
		Config: config, Queue: watchedQueue{q, &w.faults, &w.history}, Owner: "test", Results: bounds, Random: noJitter{},
		Intake: delivery.SetIntake{Open: true, Dispatch: true}, StopGrace: time.Nanosecond,
	})
	w.producer.Store(producer)
	stop := background(func(ctx context.Context) { _ = producer.Run(ctx) })
	w.stopProducer = func() {
		stop()
		must(w.t, q.Close())
	}

	caller, err := jobs.ToReplace.Admit(w.t.Context(), jobs.AsAdministrator(app))
	must(w.t, err)
	w.service = jobs.Service{Producer: producer, Caller: caller}
	synctest.Wait()
}

// list returns the jobs in a state.
func (w *world) list(state string) []endpoint.JobSummary {
	page, err := w.service.Jobs(w.t.Context(), endpoint.JobQuery{State: state, Limit: jobs.MaxPage})
	must(w.t, err)
	return page.Jobs
}

// noJitter lets a script take the same course twice.
type noJitter struct{ endpoint.CryptoRandom }

func (noJitter) Float64() float64 { return 0.5 }

func background(run func(context.Context)) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { run(ctx) })
	return func() {
		cancel()
		running.Wait()
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
