//go:build crash

package memory

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue/postgres/postgrestest"
	"github.com/workpulling/workpulling/runtime/sharedsecret"
)

const (
	mib = 1 << 20
	// patience bounds a case. It only ends one that has stalled.
	patience = 10 * time.Minute
)

// scenario is what a case does. Every bound in the CRDs is at its maximum, in every case.
type scenario struct {
	name, queue string
	// jobs of payload bytes are submitted to each flow, by that many submitters at once.
	jobs, payload, submitters int
	submit                    func(r *run, flow pod, first, count int)
	// headers is the size of each job's headers, and keyed gives each job a key of its own.
	headers int
	keyed   bool
	// backlog starts the workers when all jobs are stored or the queue is full. untilFull demands the
	// latter, and ends the submissions there.
	backlog, untilFull bool
	// flows, workers and concurrency are 1 by default. crowd adds workers that have no sidecar.
	flows, workers, concurrency, crowd int
	streamApp                          bool
	result                             int // bytes
	// callers runs before the workers start, so it needs backlog.
	callers func(r *run, flow pod)
	// The apps postpone each job once, or store a checkpoint for it. The receiver of callbacks fails
	// until every job is handled.
	postpone, checkpoint, callback bool
	// perBatch is how many jobs share a named batch.
	perBatch int
	// limited makes produce submit jobs of limitedTask, each with a key and a value of its own, and the
	// stream app announce that task. unique also gives each job a name.
	limited, unique bool
}

// scenarios returns the cases for a limit, which holds jobs of largest bytes. Each asks
// for more than a budget allows.
func scenarios(limit, largest int) []scenario {
	n, results := limit*5/4/largest, limit*5/4/protocol.MaxResultBytes
	return []scenario{
		{name: "window", queue: "Local", jobs: n, payload: largest, submit: postBinary, submitters: n},
		{name: "concurrency", queue: "Local", jobs: n, payload: largest, submit: postBinary, submitters: 2, concurrency: 1000, streamApp: true},
		{name: "workers", queue: "Local", jobs: n, payload: largest, submit: postBinary, submitters: 2, backlog: true, workers: 12, concurrency: 4},
		{name: "flows", queue: "Local", jobs: 6, payload: limit / 64, submit: postBinary, submitters: 1, backlog: true, flows: 16},
		{name: "credit", queue: "Local", jobs: n, payload: largest, submit: produce, submitters: 1},
		{name: "streams", queue: "Local", jobs: n, payload: largest, submit: produce, submitters: n},
		{name: "shared-connection", queue: "Local", jobs: n, payload: largest, submit: produceShared, submitters: n},
		{name: "slow-readers", queue: "Local", jobs: 1, payload: largest, submit: produce, submitters: 1, backlog: true, callers: readSlowly},
		{name: "idle-connections", queue: "Local", jobs: 1, payload: 256 << 10, submit: postBinary, submitters: 1, backlog: true, callers: stayIdle},
		{name: "idle-grpc-connections", queue: "Local", jobs: 1, payload: 1, submit: produce, submitters: 1, backlog: true, callers: stayIdleOverGRPC},
		{name: "retries", queue: "Local", jobs: limit / 1024, payload: 1, submit: produce, submitters: 4, backlog: true, streamApp: true, concurrency: 1000, postpone: true},
		{name: "checkpoints", queue: "Local", jobs: limit / (64 << 10), payload: 1, submit: produce, submitters: 1, backlog: true, workers: 2, concurrency: 1000, checkpoint: true},
		{name: "callbacks", queue: "Local", jobs: limit / (48 << 10), payload: 1, submit: produce, submitters: 1, concurrency: 16, result: 64 << 10, callback: true},
		{name: "lines", queue: "Local", jobs: n, payload: largest, submit: postLines, submitters: 4},
		{name: "batches", queue: "Local", jobs: limit / (8 << 10), payload: 8 << 10, submit: postBatches, submitters: 32, concurrency: 16},
		{name: "named-batch", queue: "Local", jobs: limit / 512, perBatch: limit, payload: 1, submit: postNamed, submitters: 4, backlog: true, streamApp: true, concurrency: 1000},
		{name: "named-batches", queue: "Local", jobs: limit / 4096, perBatch: 1, payload: 1, submit: postNamed, submitters: 32, backlog: true, streamApp: true, concurrency: 1000},
		{name: "memory-named-batch", queue: "Memory", jobs: limit / 512, perBatch: limit, payload: 1, submit: postNamed, submitters: 4, streamApp: true, concurrency: 1000},
		{name: "headers", queue: "Local", jobs: limit / (12 << 10), payload: 1, headers: 15 << 10, submit: produce, submitters: 4, backlog: true, streamApp: true, concurrency: 64},
		{name: "keys", queue: "Local", jobs: 1 << 30, payload: 1, keyed: true, submit: produce, submitters: 4, backlog: true, untilFull: true, streamApp: true, concurrency: 1000},
		{name: "results", queue: "Local", jobs: results, payload: 1, submit: produce, submitters: 1, concurrency: 1000, result: protocol.MaxResultBytes},
		{name: "stream-results", queue: "Local", jobs: results, payload: 1, submit: produce, submitters: 1, concurrency: 1000, streamApp: true, result: protocol.MaxResultBytes},
		{name: "many-results", queue: "Local", jobs: results, payload: 1, submit: produce, submitters: 1, backlog: true, workers: 12, concurrency: 2, result: protocol.MaxResultBytes},
		{name: "crowd", queue: "Local", jobs: 5000, payload: 1 << 10, submit: produce, submitters: 1, crowd: limit / (256 << 10)},
		{name: "memory-backlog", queue: "Memory", jobs: n, payload: largest, submit: postBinary, submitters: 4, backlog: true},
		{name: "memory-small-jobs", queue: "Memory", jobs: 1 << 30, payload: 256, submit: produce, submitters: 4, backlog: true, untilFull: true, streamApp: true, concurrency: 1000},
		{name: "memory-results", queue: "Memory", jobs: results, payload: 1, submit: produce, submitters: 1, concurrency: 8, result: protocol.MaxResultBytes},
		{name: "memory-retries", queue: "Memory", jobs: limit / 2048, payload: 256, submit: produce, submitters: 4, backlog: true, streamApp: true, concurrency: 1000, postpone: true},
		{name: "postgres", queue: "PostgreSQL", jobs: n, payload: largest, submit: produce, submitters: 4, backlog: true, workers: 4, concurrency: 4},
	}
}

func TestSidecarsStayWithinTheirLimit(t *testing.T) {
	own := ownCgroup(t)
	for _, size := range []struct{ limit, largest int }{{128 * mib, 8 * mib}, {512 * mib, protocol.MaxPayloadBytes}} {
		for _, s := range scenarios(size.limit, size.largest) {
			t.Run(fmt.Sprintf("%dMiB/%s", size.limit/mib, s.name), func(t *testing.T) { newRun(t, own, size.limit, s).play() })
		}
	}
}

func TestAJobThatCannotFitIsRefusedWithTheRemedy(t *testing.T) {
	r := newRun(t, ownCgroup(t), 64*mib, scenario{queue: "Local", payload: protocol.MaxPayloadBytes})
	flow := r.newProducer(0)
	r.start(flow)
	var status int
	var body []byte
	r.retry(func() bool {
		status, body = r.post(flow, "text/plain", "large", bytes.NewReader(r.content))
		return status != 0
	})
	if status != http.StatusRequestEntityTooLarge || !bytes.Contains(body, []byte(remedy)) {
		t.Errorf("got %d %s, want 413 with %q", status, body, remedy)
	}
	client := endpoint.NewClient(endpoint.ClientOptions{Dial: endpoint.DialProducerPeer(r.peer(flow, r.token))})
	go client.Run(r.ctx) //nolint:errcheck // it ends with the case
	answers := make(chan *reply, 1)
	client.Post(endpoint.Submission{Job: protocol.Job{MessageID: "large", Payload: r.content[:4*mib]}, Reply: &reply{answers: answers}})
	if err := (<-answers).err; err == nil || !strings.Contains(err.Error(), "the limit is") {
		t.Errorf("a stream got %v, want a refusal with the limit", err)
	}
	if log, _ := os.ReadFile(flow.path("log")); !regexp.MustCompile(remedy + ".*spec.payload.maxBytes").Match(log) {
		t.Errorf("the log does not name the lowered setting and the remedy:\n%s", log)
	}
}

func TestABacklogThatNoLongerFitsIsReportedAndKept(t *testing.T) {
	r := newRun(t, ownCgroup(t), 96*mib, scenario{queue: "Local", payload: 1, keyed: true, untilFull: true})
	flow := r.newProducer(0)
	stop := r.start(flow)
	produce(r, flow, 0, 1<<30)
	stop()

	r.limit = 40 * mib
	stop = r.start(flow)
	r.retry(func() bool { return slices.Contains(throttledBuffers(flow.Metrics), "queue") })
	r.retry(func() bool { return bytes.Contains(r.status(flow), []byte(remedy+`","queueLacksMemory":true`)) })
	stop()

	r.limit = 96 * mib
	r.start(flow)
	r.retry(func() bool {
		return int64(field(scrape(flow.Metrics), "workpulling_flow_backlog_jobs")) >= r.stored.Load()
	})
	r.must(context.Cause(r.ctx))
	t.Logf("%d jobs", r.stored.Load())
}

// run is one case under way.
type run struct {
	scenario
	t        *testing.T
	ctx      context.Context //nolint:containedctx // the life of the case
	cancel   context.CancelCauseFunc
	cgroup   cgroup
	limit    int
	dir      string
	identity sharedsecret.Dir
	token    string
	client   *http.Client
	content  []byte // of every payload
	output   []byte // of every result
	// hold returns when the apps may answer: they keep their jobs until all are stored, so that every
	// buffer fills.
	hold func()

	// shared is the connection of produceShared.
	shared    func() *grpc.ClientConn
	postponed sync.Map // by message id

	stored, handled, calledBack atomic.Int64
	limitedStarts               atomic.Int64 // which handled leaves out
	full                        atomic.Bool  // the queue has refused a job
}

func newRun(t *testing.T, own cgroup, limit int, s scenario) *run {
	r := &run{scenario: s, t: t, cgroup: own, limit: limit, content: bytes.Repeat([]byte("x"), s.payload), output: make([]byte, s.result)}
	r.must(interrupted.Err())
	var err error
	r.dir, err = os.MkdirTemp("", "wp") //nolint:usetesting // short, for the sockets in it
	r.must(err)
	t.Cleanup(func() { r.must(os.RemoveAll(r.dir)) })
	ctx, stop := context.WithTimeout(interrupted, patience)
	t.Cleanup(stop)
	r.ctx, r.cancel = context.WithCancelCause(ctx)
	r.identity, err = sharedsecret.Make(filepath.Join(r.dir, "identity"), time.Now())
	r.must(err)
	r.token, err = r.identity.Token("submitter")
	r.must(err)
	r.client = &http.Client{Transport: &http.Transport{TLSClientConfig: r.identity.ClientTLS(), ExpectContinueTimeout: time.Minute}}
	t.Cleanup(r.client.CloseIdleConnections)
	return r
}

func (r *run) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// retry calls try until it succeeds or the case ends.
func (r *run) retry(try func() bool) {
	for r.ctx.Err() == nil && !try() {
		backoff.Sleep(r.ctx, 500*time.Millisecond)
	}
}

func (r *run) play() {
	flows := make([]pod, max(1, r.flows))
	for i := range flows {
		flows[i] = r.newProducer(i)
		r.start(flows[i])
	}
	r.shared = sync.OnceValue(func() *grpc.ClientConn { return r.connect(r.peer(flows[0], r.token)()) })
	var submitters sync.WaitGroup
	for _, flow := range flows {
		for i, each := 0, r.jobs/r.submitters; i < r.submitters; i++ {
			submitters.Go(func() { r.submit(r, flow, i*each, each) })
		}
	}
	submitted := int64(len(flows) * (r.jobs / r.submitters * r.submitters))
	filled := func() bool { return r.full.Load() || r.stored.Load() >= submitted }
	r.hold = sync.OnceFunc(func() {
		r.retry(filled)
		<-time.After(2 * time.Second) // for the producer to send what it will
	})
	r.retry(func() bool { return !r.backlog || filled() })
	if r.callers != nil {
		r.callers(r, flows[0])
	}
	for i := range max(1, r.workers) {
		r.startWorker(i, flows)
	}
	r.startCrowd(flows[0])
	submitters.Wait()
	stored := r.stored.Load()
	var confirmed int64
	r.retry(func() bool {
		confirmed = 0
		for _, flow := range flows {
			confirmed += int64(field(scrape(flow.Metrics), "workpulling_flow_confirmed_jobs_total"))
		}
		return confirmed >= stored && (!r.callback || r.calledBack.Load() >= stored)
	})
	r.t.Logf("%d jobs of %d bytes stored, %d handled, %d confirmed", r.stored.Load(), r.payload, r.handled.Load(), confirmed)
	r.must(context.Cause(r.ctx))
	if stored == 0 || stored < submitted && !r.untilFull || r.handled.Load() < stored {
		r.t.Errorf("%d jobs were stored, and %d of them handled", stored, r.handled.Load())
	}
	if omitted := field(scrape(flows[0].Metrics), "workpulling_flow_omitted_results_total"); omitted > 0 {
		r.t.Errorf("%d results were not kept", omitted)
	}
}

// newPod makes the directory of a sidecar with its document.
func newPod[T runtimeconfig.Producer | runtimeconfig.Worker](r *run, name string, document T) pod {
	p := pod{Name: name, Dir: filepath.Join(r.dir, name), Identity: r.identity, Metrics: testkit.FreeAddress(r.t)}
	text, _, err := runtimeconfig.Marshal(document)
	r.must(err)
	r.must(os.Mkdir(p.Dir, 0o700))
	r.must(os.WriteFile(p.path("config.json"), []byte(text), 0o600))
	return p
}

func (r *run) newProducer(number int) pod {
	name := fmt.Sprint("producer", number)
	document := runtimeconfig.Producer{
		Namespace: "test", Flow: name, FlowUID: name, QueueType: r.queue, Intake: runtimeconfig.IntakeOpen,
		BacklogJobs: 100_000_000, BacklogBytes: 1 << 44, MaxAttempts: 20,
		PayloadMaxBytes: protocol.MaxPayloadBytes, DeduplicationSec: 604_800, DeadlineSec: 60, OperationTimeoutSec: 300,
	}
	if r.result > 0 {
		document.ResultRetentionSec, document.ResultsMaxBytes, document.MaxResultBytes = 86_400, 1<<44, protocol.MaxResultBytes
	}
	if r.callback {
		document.CallbackURL = r.serveCallbacks()
	}
	p := newPod(r, name, document)
	p.Transport, p.Intake = testkit.FreeAddress(r.t), testkit.FreeAddress(r.t)
	if r.queue == "PostgreSQL" {
		server := postgrestest.Shared(r.t)
		r.must(os.WriteFile(p.path("dsn"), []byte(server.URL(server.Database(r.t))), 0o600))
	}
	return p
}

func (r *run) startWorker(number int, flows []pod) {
	document := runtimeconfig.Worker{
		Namespace: "test", Pool: "pool", Window: protocol.MaxFlowControlWindow, Concurrency: cmp.Or(r.concurrency, 1), HandlerTimeoutSec: 600,
	}
	for _, flow := range flows {
		document.Flows = append(document.Flows, runtimeconfig.WorkerFlow{
			Name: flow.Name, ProducerAddress: flow.Transport, ProducerHost: sharedsecret.ServerName,
		})
	}
	if r.streamApp {
		document.Handler = runtimeconfig.HandlerStream
	} else {
		document.HandlerPort = r.serveHTTP()
	}
	p := newPod(r, fmt.Sprint("worker", number), document)
	r.start(p)
	if r.streamApp {
		go r.retry(func() bool { return r.serveStream(p.path("app.sock")) == nil })
	}
}

// scrape returns a sidecar's metrics, or "" if it does not answer.
func scrape(address string) string {
	client := http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	answer, err := client.Get("http://" + address + "/metrics")
	if err != nil {
		return ""
	}
	defer answer.Body.Close()
	text, _ := io.ReadAll(answer.Body)
	return regexp.MustCompile(`(?m)^#.*$`).ReplaceAllString(string(text), "")
}

// throttledBuffers lists the buffers that made a sidecar take less.
func throttledBuffers(address string) (buffers []string) {
	for _, match := range regexp.MustCompile(`memory_throttled_total\{buffer="(.*)"\} [^0]`).FindAllStringSubmatch(scrape(address), -1) {
		buffers = append(buffers, match[1])
	}
	return buffers
}
