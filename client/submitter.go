package client

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"iter"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/workpulling/workpulling/internal/kube/access"
)

const (
	// chunkLines is the most jobs of one request.
	chunkLines = 1000
	// readAheadBytes bounds the encoded jobs without a receipt. A larger job is sent alone.
	readAheadBytes = 8 << 20
	// slowAnswer is how long Submit waits for an answer before it tells OnWait.
	slowAnswer = 3 * time.Second
	// blockedAfter is how long a failed Submit waits for its sequence to return.
	blockedAfter = 250 * time.Millisecond
)

// line is a job on its way to its receipt.
type line struct {
	raw []byte
	// file is a JSON string, or empty. It is not in raw, because only a batch or a comparison takes it.
	file     []byte
	keyed    bool
	answered bool
	receipt  Receipt
}

func (l *line) weight() int64 { return min(int64(len(l.raw)), readAheadBytes) }

// lineAnswer is a producer's answer to one line.
type lineAnswer struct {
	Line     int      `json:"line"`
	ID       string   `json:"id"`
	Sequence int64    `json:"sequence"`
	State    string   `json:"state"`
	New      bool     `json:"new"`
	Problem  *problem `json:"problem"`

	ContentUnchecked bool `json:"contentUnchecked"`
}

// submitter is one call of Submit. It sends a chunk of lines at a time, which keeps their order, and
// repeats the lines without a final answer.
type submitter struct {
	flow    *Flow
	options SubmitOptions
	memory  *semaphore.Weighted // nil if the lines are another submitter's
	retries retries
	counts  SubmitCounts
	// firstRefusal is the receipt of the first refused job, or nil.
	firstRefusal *Receipt
	// resumes and cancellations are set by begin, if there is a batch.
	resumes       bool
	cancellations *int64
	// reached is set once a producer has answered.
	reached bool
	// advised is set once a refusal has named the admin role.
	advised bool

	mu       sync.Mutex // held while encode reads a payload
	returned bool       // the payloads are the caller's again
}

// encode runs on a goroutine of its own, and closes out.
func (s *submitter) encode(ctx context.Context, jobs iter.Seq[Submission], source string, out chan<- *line) {
	defer close(out)
	index := 0
	for job := range jobs {
		s.mu.Lock()
		if s.returned {
			s.mu.Unlock()
			return
		}
		l := newLine(index, source, s.options.Type, job)
		s.mu.Unlock()
		if index++; s.memory.Acquire(ctx, l.weight()) != nil {
			return
		}
		select {
		case out <- l:
		case <-ctx.Done():
			return
		}
	}
}

// awaitEncoder returns when encode, whose context has ended, can no longer read a payload.
func (s *submitter) awaitEncoder(encoded <-chan *line) {
	s.mu.Lock()
	s.returned = true
	s.mu.Unlock()
	blocked := time.After(blockedAfter)
	for open := true; open; {
		select {
		case _, open = <-encoded:
		case <-blocked:
			return
		}
	}
}

func (s *submitter) run(ctx context.Context, encoded <-chan *line) error {
	store := s.store
	if s.options.StopAtChange {
		store = s.storeUntilChange
	}
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case first, open := <-encoded:
			if !open {
				return context.Cause(ctx)
			}
			chunk := []*line{first}
			for range min(len(encoded), chunkLines-1) {
				chunk = append(chunk, <-encoded)
			}
			if err := store(ctx, chunk); err != nil {
				return err
			}
		}
	}
}

// store reports the receipts of a chunk, and after an error those that it has.
func (s *submitter) store(ctx context.Context, chunk []*line) error {
	reportReady := func() {
		for ; len(chunk) > 0 && chunk[0].answered; chunk = chunk[1:] {
			s.report(chunk[0])
		}
	}
	for reportReady(); len(chunk) > 0; {
		err := s.send(ctx, slices.DeleteFunc(slices.Clone(chunk), func(l *line) bool { return l.answered }), reportReady)
		if err := s.awaitRetry(ctx, err); err != nil {
			for _, l := range chunk {
				if l.answered {
					s.report(l)
				}
			}
			return err
		}
	}
	return nil
}

// awaitRetry returns nil if err is nil, or when it is time for another attempt.
func (s *submitter) awaitRetry(ctx context.Context, err error) error {
	if e, ok := errors.AsType[*Error](err); ok && (s.reached || !e.noRun) {
		return s.retries.after(ctx, err)
	}
	return err
}

func (s *submitter) report(l *line) {
	if s.memory != nil {
		s.memory.Release(l.weight())
	}
	switch {
	case l.receipt.Error != nil:
		s.counts.Refused++
		if s.firstRefusal == nil {
			s.firstRefusal = new(l.receipt)
		}
	case l.receipt.New:
		s.counts.New++
	default:
		s.counts.Known++
	}
	if s.options.OnReceipt != nil {
		s.options.OnReceipt(l.receipt)
	}
}

// send sends lines once, and calls progress after each final answer. It returns nil if all have one.
func (s *submitter) send(ctx context.Context, lines []*line, progress func()) error {
	r, err := s.newRequest(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	answers := make(chan lineAnswer, len(lines))
	var broken, deferred error
	go func() {
		defer close(answers)
		broken = s.flow.postLines(ctx, r, lines, answers)
	}()
	clock := s.flow.client.clock
	ticker := clock.NewTicker(slowAnswer)
	defer ticker.Stop()
	for silent := time.Duration(0); ; {
		select {
		case answer, open := <-answers:
			if !open {
				return cmp.Or(deferred, broken)
			}
			l := lines[answer.Line-1]
			silent, s.reached = 0, true
			refusal := l.take(answer)
			if refusal == nil {
				s.adviseAdmin(ctx, l.receipt.Error)
				s.retries.since = time.Time{}
				progress()
				continue
			}
			deferred = cmp.Or(deferred, error(refusal))
			// Later jobs of the key must not overtake this one. For a full key, the producer sees to that.
			if l.keyed && refusal.Problem != "key-full" {
				return deferred
			}
		case <-ticker.C():
			if silent >= callTimeout {
				return noAnswer(s.flow.name, callTimeout)
			}
			if silent == slowAnswer && s.options.OnWait != nil {
				s.options.OnWait(errorf(ErrUnavailable, "flow %s is slow to take jobs; its backlog may be full", s.flow.name))
			}
			silent += slowAnswer
		}
	}
}

// adviseAdmin adds to the first refusal for a missing right how to get the admin role. e may be nil.
func (s *submitter) adviseAdmin(ctx context.Context, e *Error) {
	if e == nil || e.Problem != "forbidden" || s.advised {
		return
	}
	s.advised = true
	if _, err := s.flow.call(ctx, request{role: access.Admin, path: "capabilities"}); errors.Is(err, ErrForbidden) {
		_ = e.advising("%v", err) // advising changes e in place
	}
}

// flowProblems concern every job, although their kind could be that of a job's own problem.
var flowProblems = []string{"suspended", "truncated", "batch-cancelled"}

// take makes an answer the line's receipt, unless the problem is the flow's and not the job's.
func (l *line) take(answer lineAnswer) *Error {
	if answer.Problem != nil {
		e := answer.Problem.toError()
		if errors.Is(e, ErrUnavailable) || errors.Is(e, ErrUnsupported) || slices.Contains(flowProblems, e.Problem) {
			return e
		}
		l.receipt.Error = e
	}
	l.receipt.ID, l.receipt.Sequence, l.receipt.State, l.receipt.New = answer.ID, answer.Sequence, answer.State, answer.New
	l.receipt.ContentUnchecked, l.answered = answer.ContentUnchecked, true
	return nil
}

// postLines sends lines as one stream and passes the answers on. answers has room for all of them.
func (f *Flow) postLines(ctx context.Context, r request, lines []*line, answers chan<- lineAnswer) error {
	parts := make([][]byte, len(lines))
	for i, l := range lines {
		parts[i] = l.raw
		if len(l.file) > 0 && (r.cancellations != nil || r.compare) {
			parts[i] = slices.Concat([]byte(`{"workpullingfile":`), l.file, []byte(","), l.raw[1:])
		}
	}
	r.body = bytes.NewReader(bytes.Join(parts, nil))
	response, err := f.open(ctx, r)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	decoder := json.NewDecoder(io.LimitReader(response.Body, maxAnswerBytes))
	for i := range lines {
		var answer lineAnswer
		err := decoder.Decode(&answer)
		if err == nil && answer.Line != i+1 {
			err = errors.New("its answers are out of order")
		}
		if err != nil {
			return cmp.Or(context.Cause(ctx), error(connectionLost(f.name, err)))
		}
		answers <- answer
	}
	_, _ = decoder.Token() // reads to the end, which keeps the connection
	return nil
}

// newRequest returns the request for the next lines, without its body.
func (s *submitter) newRequest(ctx context.Context) (request, error) {
	o := &s.options
	role, err := s.flow.client.ownerRole(ctx)
	r := request{
		role: role, method: http.MethodPost, path: "jobs", contentType: "application/x-ndjson", replace: o.Replace, compare: o.CompareOnly,
		batch: o.Batch, resume: strconv.FormatBool(s.resumes), cancellations: s.cancellations, appIDs: o.AppIDs,
	}
	if o.Resume {
		r.resume = "any"
	}
	return r, err
}
