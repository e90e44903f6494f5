package intake

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/workpulling/workpulling/internal/base/textenc"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Bounds of one stream.
const (
	// windowLines is the capacity of each channel between the stages. windowBytes bounds the bytes
	// read but not yet stored; the limit for one line applies instead if it is larger.
	windowLines = maxBatch
	windowBytes = 1 << 20
	// skippedBytes is how long a line may be to be skipped; a longer one ends the stream.
	skippedBytes = 64 << 20
)

// stream is one NDJSON request. Each line is a structured CloudEvent and gets one response line, in
// order. Lines pass through three stages: read, store and answer. The channels between them are
// bounded, so reading stops if the client does not consume the responses.
type stream struct {
	intake  *Intake
	reader  *reader // of the second stage
	header  http.Header
	from    sender
	wait    time.Duration
	writer  http.ResponseWriter
	control *http.ResponseController
	window  *semaphore.Weighted // in bytes
	limit   int                 // of one line, in bytes
	arrived chan arrival
	stored  chan storedLine
	// refusedKeys has the first refused line of each full key. It belongs to the second stage.
	refusedKeys map[string]answer
}

// arrival is one line that was read.
type arrival struct {
	number   int // from 1
	raw      []byte
	reserved int64 // of the memory, until the line is stored
	err      error // why there is no line; the stream ends behind it unless it is errLongLine
}

// storedLine is one line on its way to its answer.
type storedLine struct {
	number int
	answer answer
	// waitUntil is the deadline for the job to finish.
	waitUntil time.Time
}

func (i *Intake) submitLines(w http.ResponseWriter, r *http.Request, from sender, wait time.Duration) error {
	if err := checkCoding(w, r); err != nil {
		return err
	}
	release, ok := i.options.Reserve(streamBytes)
	if !ok {
		return tooManyRequests()
	}
	defer release()
	limit := i.bodyLimit(typeEvent)
	s := &stream{
		intake: i, reader: newReader(r.Header), header: r.Header, from: from, wait: wait, writer: w, control: http.NewResponseController(w),
		window: semaphore.NewWeighted(int64(max(windowBytes, limit))), limit: limit,
		arrived: make(chan arrival, windowLines), stored: make(chan storedLine, windowLines),
	}
	_ = s.control.EnableFullDuplex() // HTTP/2 is always full-duplex
	ctx, stop := context.WithCancel(r.Context())
	reading, stopReading := context.WithTimeout(ctx, i.options.StreamTime)
	interrupted := make(chan struct{})
	stopInterrupt := context.AfterFunc(reading, func() {
		defer close(interrupted)
		_ = s.control.SetReadDeadline(time.Unix(1, 0))
	})
	disarmInterrupt := sync.OnceFunc(func() { // w must not be used after the handler returns
		if !stopInterrupt() {
			<-interrupted
		}
	})
	var stages sync.WaitGroup
	// Deferred, so that a panic while decoding leaks no goroutine.
	defer func() {
		stop()
		stopReading()
		for a := range s.arrived { // nobody reads them any more
			s.release(a)
		}
		stages.Wait()
		disarmInterrupt()
	}()
	stages.Go(func() { s.read(reading, textenc.NewReader(r.Body)) })
	answered := make(chan struct{})
	stages.Go(func() {
		defer close(answered)
		s.answer(ctx, stop)
	})
	s.store(ctx)
	<-answered
	disarmInterrupt() // all is read, and the connection is good for another request
	return nil
}

// read is the first stage, and sets the read deadline of each line. The deadline includes s.wait,
// because a client may wait for a confirmation before it sends the next line.
func (s *stream) read(ctx context.Context, body io.Reader) {
	defer close(s.arrived)
	var reserved int64 // bytes reserved for the current line
	reader := newLines(body, s.limit, skippedBytes, func() error {
		err := s.acquire(ctx, int64(s.limit))
		if err == nil {
			reserved = int64(s.limit)
		}
		return err
	})
	for number := 1; ; number++ {
		var due time.Time
		buffered := reader.ready()
		if !buffered {
			due = s.deadline(s.control.SetReadDeadline, s.intake.options.LineTimeout+s.wait)
		}
		reserved = 0
		var raw []byte
		err := ctx.Err() // setting the deadline may have undone the interrupt
		if err == nil {
			raw, err = reader.next()
		}
		// Clear the deadline between reads. If it passed, it would end the stream or cancel the request.
		if !buffered {
			_ = s.control.SetReadDeadline(time.Time{})
		}
		if errors.Is(err, io.EOF) {
			return
		}
		a := arrival{number: number, raw: raw, reserved: reserved, err: s.readError(ctx, err, due)}
		if err == nil && len(bytes.TrimSpace(raw)) == 0 {
			s.release(a)
			continue
		}
		if err == nil && reserved == 0 {
			if a.err = s.acquire(ctx, int64(len(raw))); a.err == nil {
				a.reserved = int64(len(raw))
			}
		}
		ends := a.err != nil && !errors.Is(err, errLongLine)
		s.arrived <- a // the channel is always drained
		if ends {
			return
		}
	}
}

// readError returns the problem for a line that could not be read.
func (s *stream) readError(ctx context.Context, err error, due time.Time) error {
	_, known := errors.AsType[problem](err)
	switch {
	case err == nil || known:
		return err
	case errors.Is(err, os.ErrDeadlineExceeded) && !time.Now().Before(due): //nolint:forbidigo // an I/O deadline; it ends the context as well
		return kindLate.problem()
	case ctx.Err() != nil:
		return kindStreamOver.problem()
	case errors.Is(err, errLongLine), errors.Is(err, errEndless):
		return s.intake.bodyTooLarge(typeEvent)
	default:
		return kindTruncated.problem()
	}
}

// acquire waits for room for n more bytes of lines, in this stream and in all requests together.
func (s *stream) acquire(ctx context.Context, n int64) error {
	if s.window.TryAcquire(n) { // most often there is room
		if s.intake.memory.TryAcquire(n) {
			return nil
		}
		s.window.Release(n)
	}
	ctx, cancel := context.WithTimeout(ctx, s.intake.options.StreamPatience)
	defer cancel()
	if s.window.Acquire(ctx, n) == nil {
		if s.intake.memory.Acquire(ctx, n) == nil {
			return nil
		}
		s.window.Release(n)
		return s.intake.outOfMemory()
	}
	return kindNoCredit.problem().after(time.Second)
}

func (s *stream) release(a arrival) {
	if a.reserved > 0 {
		s.intake.memory.Release(a.reserved)
		s.window.Release(a.reserved)
	}
}

// deadline sets a read or write deadline and returns it.
func (s *stream) deadline(set func(time.Time) error, within time.Duration) time.Time {
	due := time.Now().Add(within) //nolint:forbidigo // an I/O deadline
	_ = set(due)
	return due
}

// store is the second stage: what has arrived meanwhile is stored together.
func (s *stream) store(ctx context.Context) {
	defer close(s.stored)
	for first := range s.arrived {
		group := []arrival{first}
		for more := true; more && len(group) < maxBatch; {
			select {
			case next, open := <-s.arrived:
				more = open
				if open {
					group = append(group, next)
				}
			default:
				more = false
			}
		}
		s.storeGroup(ctx, group)
	}
}

// storeGroup passes answers on in order, as soon as they are known. It retries lines that get no
// credit for up to StreamPatience.
func (s *stream) storeGroup(ctx context.Context, group []arrival) {
	retrying, cancel := context.WithTimeout(ctx, s.intake.options.StreamPatience)
	defer cancel()
	jobs := make([]decoded, len(group))
	for n, a := range group {
		jobs[n] = decoded{err: a.err}
		if a.err == nil {
			jobs[n] = s.reader.one(a.raw)
			s.keepKeyOrder(&jobs[n])
		}
		if len(a.raw) > lineBuffer { // or the reader would retain the line after its release
			s.reader = newReader(s.header)
		}
	}
	s.intake.useAppIDs(ctx, s.from, jobs)
	spans := s.intake.startSpans(ctx, s.header, jobs)
	answers := s.intake.store(ctx, s.from, jobs)
	for next := 0; ; {
		for next < len(group) && (retrying.Err() != nil || !isNoCredit(answers[next].Err)) {
			s.noteFullKey(answers[next])
			s.release(group[next])
			spans.end(next, &answers[next])
			s.stored <- storedLine{number: group[next].number, answer: answers[next], waitUntil: time.Now().Add(s.wait)} //nolint:forbidigo // a deadline of its context
			next++
		}
		if next == len(group) {
			return
		}
		s.storeAgain(ctx, jobs, answers)
	}
}

// storeAgain stores the jobs that got no credit once more, and replaces their answers.
func (s *stream) storeAgain(ctx context.Context, jobs []decoded, answers []answer) {
	var again []decoded
	var at []int
	for n := range answers {
		if isNoCredit(answers[n].Err) {
			again = append(again, jobs[n])
			at = append(at, n)
		}
	}
	for n, a := range s.intake.store(ctx, s.from, again) {
		answers[at[n]] = a
	}
}

// isNoCredit reports whether the whole flow had no room. The stream does not wait for a full key,
// because the lines of other keys would wait too.
func isNoCredit(err error) bool {
	busy, is := errors.AsType[*endpoint.NoCreditError](err)
	return is && busy.Key == ""
}

// noteFullKey remembers the first line of a key that was refused for lack of room.
func (s *stream) noteFullKey(a answer) {
	full, is := errors.AsType[*endpoint.NoCreditError](a.Err)
	if !is || full.Key == "" || s.refusedKeys[full.Key].Err != nil {
		return
	}
	if s.refusedKeys == nil {
		s.refusedKeys = map[string]answer{}
	}
	s.refusedKeys[full.Key] = a
}

// keepKeyOrder refuses a line that would overtake a refused line of its key, until that is repeated.
func (s *stream) keepKeyOrder(line *decoded) {
	if len(s.refusedKeys) == 0 || line.err != nil {
		return
	}
	key := protocol.KeyOf(line.job.Headers)
	if first := s.refusedKeys[key]; first.Job.MessageID == line.job.MessageID {
		delete(s.refusedKeys, key)
	} else {
		line.err = first.Err
	}
}

// answer is the last stage. Once the caller is gone it goes on acknowledging what is stored.
func (s *stream) answer(ctx context.Context, stop context.CancelFunc) {
	s.intake.setJobHeaders(s.writer)
	s.writer.Header().Set("Content-Type", typeLines)
	out := bufio.NewWriterSize(s.writer, lineBuffer)
	written := make([]*endpoint.Receipt, 0, windowLines)                // of lines that are not yet flushed
	unbounded := func() { _ = s.control.SetWriteDeadline(time.Time{}) } // WriteTimeout would end the stream
	unbounded()
	flush := func() {
		defer unbounded()
		s.deadline(s.control.SetWriteDeadline, s.intake.options.LineTimeout)
		if err := errors.Join(out.Flush(), s.control.Flush()); err != nil && !errors.Is(err, http.ErrNotSupported) {
			stop()
		}
		endpoint.AcknowledgeAll(slices.Clone(written)) // it keeps the slice
		written = written[:0]
	}
	for line := range s.stored {
		a := line.answer
		if s.wait > 0 && a.Unfinished() {
			a.Acknowledge() // the submitter may disconnect during the wait
			flush()
			waiting, cancel := context.WithDeadline(ctx, line.waitUntil)
			s.intake.await(waiting, s.from.caller, &a)
			cancel()
		}
		one := lineOutcome{Line: line.number, outcome: s.intake.outcome(&a)}
		raw := append(marshal(one), '\n')
		if len(raw) > out.Available() {
			s.deadline(s.control.SetWriteDeadline, s.intake.options.LineTimeout)
		}
		if _, err := out.Write(raw); err != nil {
			stop()
		}
		if a.Receipt != nil {
			written = append(written, a.Receipt)
		}
		if len(s.stored) == 0 || len(written) == cap(written) {
			flush()
		}
	}
	flush()
}
