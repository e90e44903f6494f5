package handler

import (
	"context"
	cryptorand "crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/workpulling/workpulling/runtime/drainnotice"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	// headerJobURL tells the app the base of the routes for its attempt.
	headerJobURL = "Workpulling-Job-Url"
	// headerCheckpointBytes is sent if the job has a checkpoint.
	headerCheckpointBytes = "Workpulling-Checkpoint-Bytes"

	// cancellationWait ends a long poll before the default timeouts of common HTTP clients.
	cancellationWait = 25 * time.Second
	maxJSONBody      = 16 << 10

	pendingText = "the checkpoint is not durable yet; the worker stores the newest one as soon as the queue answers"
)

// token names one request to the app in its job URL. Outside a pod every local user can reach the
// listener, so the token is also the credential.
type token [32]byte

// reportServer serves the routes on which an HTTP handler reports about its attempt. It uses TCP,
// because many HTTP clients cannot dial a Unix socket.
type reportServer struct {
	lifetime context.Context //nolint:containedctx // the listener closes with it
	// pool may be nil.
	pool func() (concurrency int, flows []string)
	// announce may be nil.
	announce Announce

	mu       sync.Mutex
	base     string // of every job URL; empty until the listener is open
	random   *rand.ChaCha8
	requests map[token]openRequest
}

// openRequest is a request that the app has not answered yet.
type openRequest struct {
	ctx        context.Context //nolint:containedctx // of the attempt
	conn       *connection
	checkpoint []byte
	// polled is the notice that the long poll returned last.
	polled drainnotice.Notice
}

func newReportServer(lifetime context.Context) *reportServer {
	var seed [32]byte
	_, _ = cryptorand.Read(seed[:]) // it never fails
	return &reportServer{lifetime: lifetime, random: rand.NewChaCha8(seed), requests: map[token]openRequest{}}
}

// add gives a request its job URL, which is the result followed by the connection's token. The
// listener opens with the first request, when the app has its own ports already.
func (s *reportServer) add(request openRequest) (base string, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.base == "" {
		if err := s.listen(request.conn.to.target.host()); err != nil {
			return "", err
		}
	}
	var secret [len(token{}) / 2]byte
	_, _ = s.random.Read(secret[:]) // it never fails
	hex.Encode(request.conn.token[:], secret[:])
	request.conn.mayHaveStopped.Store(false)
	s.requests[request.conn.token] = request
	return s.base, nil
}

func (s *reportServer) remove(c *connection) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.requests, c.token)
}

func (s *reportServer) listen(host string) error {
	listener, err := net.Listen("tcp", net.JoinHostPort(host, "0"))
	if err != nil {
		return fmt.Errorf("listening for the handler's reports: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("PUT /{token}/limits", s.putLimits)
	mux.HandleFunc("POST /{token}/progress", s.postProgress)
	mux.HandleFunc("POST /{token}/log", s.postLog)
	mux.HandleFunc("GET /{token}/checkpoint", s.getCheckpoint)
	mux.HandleFunc("PUT /{token}/checkpoint", s.putCheckpoint)
	mux.HandleFunc("GET /{token}/cancellation", s.awaitCancellation)
	if s.pool != nil {
		mux.HandleFunc("GET /{token}/pool", s.getPool)
	}
	if s.announce != nil {
		mux.HandleFunc("PUT /{token}/tasks", s.putTasks)
	}
	server := &http.Server{
		Handler: mux, MaxHeaderBytes: 16 << 10,
		ReadHeaderTimeout: 10 * time.Second, ReadTimeout: 30 * time.Second, IdleTimeout: 10 * time.Minute,
	}
	context.AfterFunc(s.lifetime, func() { server.Close() })
	go server.Serve(listener) //nolint:errcheck // it retries temporary errors, and ends with Close
	s.base = "http://" + listener.Addr().String() + "/"
	return nil
}

// find returns the open request that r names, after edit has changed it. Otherwise it answers 410.
func (s *reportServer) find(w http.ResponseWriter, r *http.Request, edit func(*openRequest)) (openRequest, bool) {
	var key token
	if text := r.PathValue("token"); len(text) == len(key) {
		copy(key[:], text)
	}
	s.mu.Lock()
	request, ok := s.requests[key]
	if ok && edit != nil {
		edit(&request)
		s.requests[key] = request
	}
	s.mu.Unlock()
	if !ok || request.over() {
		request.answerGone(w)
		return request, false
	}
	return request, true
}

// over reports whether the attempt has ended or is abandoned.
func (r openRequest) over() bool {
	return r.ctx.Err() != nil && endpoint.AfterCancel(r.ctx).Err() != nil
}

// answerGone tells the handler to stop. r is the zero value if the request has been answered.
func (r openRequest) answerGone(w http.ResponseWriter) {
	if r.conn != nil {
		r.conn.mayHaveStopped.Store(true)
	}
	http.Error(w, "this attempt no longer holds its job; stop working on it", http.StatusGone)
}

// attemptState is the reply to a progress report and to the long poll.
type attemptState struct {
	Cancelled       bool   `json:"cancelled"`
	Draining        bool   `json:"draining,omitempty"`
	DeadlineSeconds *int64 `json:"deadlineSeconds,omitempty"`
}

// notice returns the worker's drain notice, and a channel that is closed when it changes.
func (r openRequest) notice() (drainnotice.Notice, <-chan struct{}) {
	if drain := endpoint.AttemptOf(r.ctx).Drain(); drain != nil {
		return drain.Notice()
	}
	return drainnotice.Notice{}, nil
}

func (r openRequest) answerState(w http.ResponseWriter, notice drainnotice.Notice) {
	attempt := endpoint.AttemptOf(r.ctx)
	state := attemptState{Cancelled: attempt.Cancelled(), Draining: notice.Draining}
	if !notice.Deadline.IsZero() {
		left, _ := attempt.Drain().Left(notice)
		state.DeadlineSeconds = new(int64(left.Seconds()))
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(state) // the app has gone away
}

// maxProgressBody leaves room for a long message, which is cut instead of refused.
const maxProgressBody = 1 << 20

// progressReport is the body of a progress report. Every member is optional.
type progressReport struct {
	Percent              *float64 `json:"percent"`
	Message              *string  `json:"message"`
	ExtendTimeoutSeconds float64  `json:"extendTimeoutSeconds"`
	// Waiting says that the app has not begun the job yet, as while the Python SDK starts a process for it.
	Waiting bool `json:"waiting"`
}

func parseProgress(body io.Reader) (report progressReport, err error) {
	decoder := json.NewDecoder(body)
	decoder.DisallowUnknownFields()
	switch err := decoder.Decode(&report); {
	case err != nil && !errors.Is(err, io.EOF):
		return report, fmt.Errorf("the body must be a JSON object with percent, message or extendTimeoutSeconds: %w", err)
	case report.Percent != nil && (*report.Percent < 0 || *report.Percent > 100):
		return report, errors.New("percent must be between 0 and 100")
	case report.ExtendTimeoutSeconds < 0 || report.ExtendTimeoutSeconds > 86400:
		return report, errors.New("extendTimeoutSeconds must be between 0 and 86400")
	}
	return report, nil
}

func (s *reportServer) postProgress(w http.ResponseWriter, r *http.Request) {
	request, ok := s.find(w, r, nil)
	if !ok {
		return
	}
	report, err := parseProgress(http.MaxBytesReader(w, r.Body, maxProgressBody))
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	control := endpoint.AttemptOf(request.ctx)
	control.UpdateProgress(report.Percent, report.Message)
	if report.Waiting {
		control.RestartTimeout()
	}
	if report.ExtendTimeoutSeconds > 0 {
		control.ExtendTimeout(time.Duration(report.ExtendTimeoutSeconds * float64(time.Second)))
	}
	notice, _ := request.notice()
	request.answerState(w, notice)
}

func (s *reportServer) getPool(w http.ResponseWriter, r *http.Request) {
	if _, ok := s.find(w, r, nil); ok {
		var reply struct {
			Concurrency int      `json:"concurrency"`
			Flows       []string `json:"flows"`
		}
		reply.Concurrency, reply.Flows = s.pool()
		w.Header().Set("Content-Type", "application/json")
		_ = json.NewEncoder(w).Encode(reply) // the app has gone away
	}
}

func (s *reportServer) getCheckpoint(w http.ResponseWriter, r *http.Request) {
	if request, ok := s.find(w, r, nil); ok {
		w.Header().Set("Content-Type", "application/octet-stream")
		_, _ = w.Write(request.checkpoint) // the app has gone away
	}
}

func (s *reportServer) putCheckpoint(w http.ResponseWriter, r *http.Request) {
	request, ok := s.find(w, r, nil)
	if !ok {
		return
	}
	data, err := io.ReadAll(io.LimitReader(r.Body, protocol.MaxCheckpointBytes+1))
	if err != nil {
		http.Error(w, "the checkpoint broke off", http.StatusBadRequest)
		return
	}
	control, durable := endpoint.AttemptOf(request.ctx), true
	if query := r.URL.Query(); query.Has("wait") {
		wait, invalid := time.ParseDuration(query.Get("wait"))
		if invalid != nil || wait < 0 {
			http.Error(w, "wait must be 0 or a duration such as 2s", http.StatusBadRequest)
			return
		}
		durable, err = control.QueueCheckpoint(r.Context(), data, wait)
	} else {
		err = control.SaveCheckpoint(r.Context(), data)
	}
	if refused, ok := errors.AsType[*endpoint.RefusedError](err); ok && refused.Code == protocol.RefusedFenced {
		request.answerGone(w)
	} else if ok {
		http.Error(w, refused.Reason, checkpointStatus(refused.Code))
	} else if err != nil {
		http.Error(w, "the request ended before the checkpoint was stored", http.StatusServiceUnavailable)
	} else if _, ok := s.find(w, r, func(open *openRequest) { open.checkpoint = data }); ok {
		answerSaved(w, durable)
	}
}

// answerSaved gives only a pending checkpoint a body, which is how the SDKs tell the two apart.
func answerSaved(w http.ResponseWriter, durable bool) {
	if durable {
		w.WriteHeader(http.StatusNoContent)
		return
	}
	w.WriteHeader(http.StatusAccepted)
	_, _ = fmt.Fprintln(w, pendingText) // the app has gone away
}

func checkpointStatus(code protocol.RefusalCode) int {
	switch code {
	case protocol.RefusedInvalid:
		return http.StatusRequestEntityTooLarge
	case protocol.RefusedUnsupported:
		return http.StatusNotImplemented
	case protocol.RefusedQueueFull:
		return http.StatusInsufficientStorage
	default:
		return http.StatusServiceUnavailable
	}
}

// awaitCancellation is a long poll. A drain notice ends it only once, so that a loop which
// ignores notices does not spin.
func (s *reportServer) awaitCancellation(w http.ResponseWriter, r *http.Request) {
	request, ok := s.find(w, r, nil)
	if !ok {
		return
	}
	if notice, changed := request.notice(); notice == request.polled {
		select {
		case <-changed:
		case <-request.ctx.Done():
		case <-r.Context().Done():
		case <-time.After(cancellationWait):
		}
	}
	notice, _ := request.notice()
	if _, ok := s.find(w, r, func(open *openRequest) { open.polled = notice }); ok {
		request.answerState(w, notice)
	}
}
