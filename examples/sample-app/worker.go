package main

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	mathrand "math/rand/v2"
	"net/http"
	"os"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/workpulling/workpulling"
)

// Headers of the handler contract: a job arrives as a CloudEvent in binary mode.
const (
	headerMessageID       = "Ce-Workpullingmessageid"
	headerAttempt         = "Ce-Workpullingattempt"
	headerReason          = "Workpulling-Reason"
	headerReplaceWorker   = "Workpulling-Replace-Worker"
	headerJobURL          = "Workpulling-Job-Url"
	headerCheckpointBytes = "Workpulling-Checkpoint-Bytes"
)

// worker handles jobs: it analyses the document and reports the execution to the store before it answers.
type worker struct {
	name string
	// atLeast makes short jobs long enough to be interrupted.
	atLeast time.Duration
	// steps divides atLeast into parts that each end with progress and a checkpoint. Only a job with
	// steps stops when it is cancelled, and answers with a Result.
	steps int
	// failPercent answers 500 to that share of the executions, by chance.
	failPercent int
	// broken fails every execution from then on, as a faulty device would.
	broken atomic.Bool
	// replaceOn is a document whose answer over HTTP asks for a new worker; empty for none.
	replaceOn string
	// hangOn is a document whose handler blocks until stopping is closed; empty for none.
	hangOn string
	// scripted lets a document that is a script say how its job runs. finish ends such a job early.
	scripted bool
	finish   chan struct{}
	stopping <-chan struct{}
	store    *storeClient
	running  atomic.Int64
	// started and first tell how long the worker waited for its first job.
	started time.Time
	first   sync.Once
}

func work(ctx context.Context, args []string) error {
	flags := flag.NewFlagSet("work", flag.ContinueOnError)
	listen := flags.String("listen", ":8080", "address of the handler")
	store := flags.String("store", "http://effects", "base URL of the store of effects")
	atLeast := flags.Duration("at-least", 0, "shortest time that a job takes")
	steps := flags.Int("steps", 0, "work in so many steps with progress and checkpoints, stop when cancelled, and return a result")
	failPercent := flags.Int("fail-percent", 0, "share of executions that fail on purpose")
	hangOn := flags.String("hang-on", "", "never finish a document that consists of this text")
	replaceOn := flags.String("replace-on", "", "ask for a new worker after a document that consists of this text")
	load := flags.Duration("load", 0, "wait so long before taking jobs, as if loading a model")
	scripted := flags.Bool("scripted", false, `run a document such as {"seconds": 90, "resumable": true} as it says`)
	stream := flags.Bool("stream", false, "take jobs from a stream to the sidecar instead of listening")
	once := flags.Bool("once", false, "handle the one job on standard input, as the command of a pool")
	if err := flags.Parse(args); err != nil {
		return err
	}
	name, err := os.Hostname()
	if err != nil {
		return fmt.Errorf("reading the name of this worker: %w", err)
	}
	w := &worker{name: name, atLeast: *atLeast, failPercent: *failPercent, store: newStoreClient(*store), started: time.Now()}
	w.hangOn, w.replaceOn, w.stopping, w.steps = *hangOn, *replaceOn, ctx.Done(), *steps
	w.scripted, w.finish = *scripted, make(chan struct{})
	select {
	case <-time.After(*load):
	case <-ctx.Done():
		return nil
	}
	if *once {
		return w.runOnce(ctx)
	}
	if *stream {
		return workpulling.Serve(ctx, w.handleDelivery)
	}
	logStop := sync.OnceFunc(func() { slog.Info("asked to stop", "running", w.running.Load()) })
	defer context.AfterFunc(ctx, logStop)()
	defer func() {
		if ctx.Err() != nil {
			logStop() // an idle app can exit before the goroutine of AfterFunc has run
		}
	}()
	mux := http.NewServeMux()
	mux.HandleFunc("POST /", w.handle)
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /prestop", func(http.ResponseWriter, *http.Request) { slog.Info("preStop hook", "running", w.running.Load()) })
	mux.HandleFunc("POST /hoard", hoard)
	mux.HandleFunc("POST /break", func(http.ResponseWriter, *http.Request) { w.broken.Store(true) })
	mux.HandleFunc("POST /finish", w.finishScript)
	return serve(ctx, *listen, mux)
}

// hoard takes memory until the kernel ends the process, to see what becomes of its jobs. Without a limit it stops at a gibibyte.
func hoard(answer http.ResponseWriter, _ *http.Request) {
	slog.Warn("taking all the memory there is")
	const piece, most = 1 << 20, 1 << 10
	var taken [][]byte
	for range most {
		taken = append(taken, bytes.Repeat([]byte{1}, piece))
	}
	http.Error(answer, fmt.Sprintf("took %d MiB and was not ended", len(taken)), http.StatusInsufficientStorage)
}

func (w *worker) handle(answer http.ResponseWriter, request *http.Request) {
	document, err := io.ReadAll(request.Body)
	if err != nil {
		http.Error(answer, "the document broke off", http.StatusBadRequest)
		return
	}
	attempt, _ := strconv.Atoi(request.Header.Get(headerAttempt))
	run := Execution{
		ID:        rand.Text(),
		MessageID: request.Header.Get(headerMessageID),
		EventID:   request.Header.Get("Ce-Id"),
		Source:    request.Header.Get("Ce-Source"),
		Worker:    w.name,
		Attempt:   attempt,
	}
	if run.MessageID == "" {
		http.Error(answer, headerMessageID+" is missing: this app expects jobs of a worker sidecar", http.StatusBadRequest)
		return
	}
	a, err := attemptOf(request)
	if err != nil {
		http.Error(answer, err.Error(), http.StatusInternalServerError)
		return
	}
	if w.replaceOn != "" && string(document) == w.replaceOn {
		answer.Header().Set(headerReplaceWorker, "true")
	}
	// A report to the store goes on when the caller goes away.
	switch result, err := w.execute(context.WithoutCancel(request.Context()), run, document, a); {
	case errors.Is(err, errNotText):
		answer.Header().Set(headerReason, err.Error())
		http.Error(answer, err.Error(), http.StatusUnprocessableEntity)
	case errors.Is(err, errStoreUnavailable):
		slog.Warn("the store does not answer; the job will come back", "message", run.MessageID, "error", err)
		answer.Header().Set("Retry-After", "1")
		http.Error(answer, "the store does not answer", http.StatusServiceUnavailable)
	case errors.Is(err, errHandedBack):
		answer.Header().Set("Retry-After", "1")
		http.Error(answer, err.Error(), http.StatusServiceUnavailable)
	case err != nil:
		answer.Header().Set(headerReason, err.Error())
		http.Error(answer, err.Error(), http.StatusInternalServerError)
	case result != nil:
		answer.Header().Set("Content-Type", "application/json")
		_, _ = answer.Write(result) // the sidecar treats a cut answer as a failure
	default:
		answer.WriteHeader(http.StatusNoContent)
	}
}

// execute does one job. The result is JSON, or nil for a job without steps.
func (w *worker) execute(ctx context.Context, run Execution, document []byte, a attempt) (result []byte, err error) {
	w.first.Do(func() { slog.Info("first job", "waited", time.Since(w.started)) })
	w.running.Add(1)
	defer w.running.Add(-1)
	enough := time.After(w.atLeast)
	if err := w.store.report(ctx, "start", run); err != nil {
		return nil, err
	}
	if w.hangOn != "" && string(document) == w.hangOn {
		<-w.stopping
		return nil, errors.New("hung on purpose")
	}
	analysis, err := analyse(document)
	if err != nil {
		return nil, err
	}
	if w.broken.Load() {
		return nil, errors.New("broken on purpose")
	}
	if mathrand.IntN(100) < w.failPercent {
		return nil, errors.New("failed on purpose")
	}
	var s script
	switch {
	case w.scripted && json.Unmarshal(document, &s) == nil:
		if run.ResumedAt, err = w.runScript(s, a); err != nil {
			return nil, err
		}
	case w.steps > 0:
		resumedAt, err := w.runSteps(a)
		if err != nil {
			return nil, err
		}
		if result, err = json.Marshal(Result{analysis, resumedAt}); err != nil {
			return nil, fmt.Errorf("encoding the result: %w", err)
		}
	default:
		<-enough
	}
	run.Analysis = &analysis
	return result, w.store.report(ctx, "finish", run)
}

// errStoreUnavailable says that an execution could not be reported; the job must run again.
var errStoreUnavailable = errors.New("the store of effects is not available")

// storeClient reports executions.
type storeClient struct {
	base   string
	client *http.Client
}

func newStoreClient(base string) *storeClient {
	transport := http.DefaultTransport.(*http.Transport).Clone()
	transport.MaxIdleConnsPerHost = 64
	return &storeClient{base: base, client: &http.Client{Timeout: 15 * time.Second, Transport: transport}}
}

// report tries twice, because the store may close an unused connection just as a report is sent on it.
// The job would then run again, which the tests would blame on the flow.
func (s *storeClient) report(ctx context.Context, phase string, run Execution) error {
	err := s.post(ctx, phase, run)
	if err == nil || errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return s.post(ctx, phase, run)
}

func (s *storeClient) post(ctx context.Context, phase string, run Execution) error {
	body, err := json.Marshal(run)
	if err != nil {
		return fmt.Errorf("encoding an execution: %w", err)
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, s.base+"/v1/executions/"+phase, bytes.NewReader(body))
	if err != nil {
		return fmt.Errorf("addressing the store: %w", err)
	}
	request.Header.Set("Content-Type", "application/json")
	answer, err := s.client.Do(request)
	if err != nil {
		return fmt.Errorf("%w: %w", errStoreUnavailable, err)
	}
	defer answer.Body.Close()
	if _, err := io.Copy(io.Discard, answer.Body); err != nil {
		return fmt.Errorf("%w: %w", errStoreUnavailable, err)
	}
	if answer.StatusCode != http.StatusNoContent {
		return fmt.Errorf("%w: it answered %s", errStoreUnavailable, answer.Status)
	}
	return nil
}
