package source

import (
	"context"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/metadata"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobid"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/transport"
)

// Bounds of a session's memory. The last Receive may exceed maxHeldBytes by one batch or message.
const (
	maxHeld       = 4 * MaxBatch
	maxHeldBytes  = 4 << 20
	maxBatchBytes = 2 << 20
)

const (
	// callTimeout bounds each call of a Reader, beyond MaxReceiveWait.
	callTimeout = 15 * time.Second
	// releaseAfter is how long messages are held for a flow that stores none of them.
	releaseAfter = time.Minute
	// drainTimeout bounds the storing of what is held when a session ends.
	drainTimeout = 5 * time.Second
	refusalPause = time.Second
	redialPause  = 200 * time.Millisecond
	depthEvery   = time.Second
)

// session moves the messages of one Reader. Receiving, storing and acknowledging overlap: each
// blocking call has a goroutine, and only the goroutine of move touches the window.
type session struct {
	*Loop
	reader   Reader
	settings Settings
	window   window
	calls    *errgroup.Group
	// results has the continuation of each finished call.
	results chan func()

	stream            *transport.ProducerStream // nil while there is none
	client            jobs.Client               // of the stream's producer
	settling, keeping bool
	stalled           time.Duration
	// afterLarge belongs to the call of Receive, and says that the previous one got a large message.
	afterLarge bool
}

// run returns nil when stop has ended, or the settings or files have changed, and the session has
// drained. Otherwise it returns the Reader's error.
func (s *session) run(stop context.Context, files string) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(stop))
	defer cancel()
	s.calls, ctx = errgroup.WithContext(ctx)
	s.results = make(chan func())
	s.window.strict = s.settings.Strict
	s.calls.Go(func() error { return s.measureDepth(ctx) })
	s.calls.Go(func() error {
		s.keepStream(ctx)
		return nil
	})
	s.move(ctx, stop, files)
	if s.stream != nil && ctx.Err() == nil && s.stream.CloseSend() == nil {
		s.awaitStreamEnd(ctx)
	}
	failed := ctx.Err() != nil
	cancel()
	if err := s.calls.Wait(); failed {
		return err
	}
	return nil
}

// awaitStreamEnd gives the producer time to read the last acknowledgements.
func (s *session) awaitStreamEnd(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for s.stream != nil {
		select {
		case result := <-s.results:
			result()
		case <-ctx.Done():
			return
		}
	}
}

func (s *session) move(ctx, stop context.Context, files string) {
	receiveCtx, stopReceiving := context.WithCancel(ctx)
	defer stopReceiving()
	var drained <-chan time.Time
	drain := func() {
		if drained == nil {
			stopReceiving()
			drained = time.After(drainTimeout)
		}
	}
	ticker := time.NewTicker(KeepEvery)
	defer ticker.Stop()
	var resume <-chan time.Time
	for stopped := stop.Done(); ; {
		grant := s.state.grant()
		// Another producer would give what is held another owner, or could not carry it out.
		if !grant.GetActive() || grant.GetApp() != s.settings.App || levelOf(grant) != s.settings.Level {
			return
		}
		if grant.GetStrict() != s.settings.Strict || int(grant.GetMaxPayloadBytes()) != s.settings.MaxPayload {
			drain()
		}
		s.advance(ctx, receiveCtx)
		if drained != nil && len(s.window.entries) == 0 && !s.window.receiving {
			return
		}
		if resume == nil && s.window.awaitsResumption() {
			resume = time.After(refusalPause)
		}
		select {
		case result := <-s.results:
			result()
		case <-s.state.granted:
		case <-resume:
			s.window.resume()
			resume = nil
		case <-ticker.C:
			if s.keep(ctx); s.stalled >= releaseAfter || s.Files.version() != files {
				drain()
			}
		case <-stopped:
			stopped = nil
			drain()
		case <-drained:
			return
		case <-ctx.Done():
			return
		}
	}
}

// advance starts every call that the window allows.
func (s *session) advance(ctx, receiveCtx context.Context) {
	out, calls := s.window.send()
	if len(out) > 0 && s.stream.Send(out...) != nil {
		s.stream.Close() // keepStream opens another
	}
	for _, e := range calls {
		s.call(ctx, e)
	}
	if !s.settling { // after send, which frees the key of an entry that was set aside
		s.settle(ctx, s.window.takeDecided())
	}
	held := s.window.load()
	limit := Limit{Messages: min(s.state.room(held.unstored), maxHeld-held.messages, MaxBatch), Bytes: maxBatchBytes}
	if s.state.grant().GetRoomWithCredit() > 0 {
		limit.Messages = min(limit.Messages, s.window.spareTokens())
	}
	if s.window.mayReceive() && limit.Messages > 0 && held.bytes < maxHeldBytes && receiveCtx.Err() == nil {
		s.receive(ctx, receiveCtx, limit)
	}
}

// post runs result on the goroutine of move.
func (s *session) post(ctx context.Context, result func()) {
	select {
	case s.results <- result:
	case <-ctx.Done():
	}
}

func (s *session) receive(ctx, receiveCtx context.Context, limit Limit) {
	s.window.receiving = true
	s.calls.Go(func() error {
		if s.afterLarge {
			freeBuffers()
		}
		call, cancel := context.WithTimeout(receiveCtx, MaxReceiveWait+callTimeout)
		defer cancel()
		messages, err := s.reader.Receive(call, limit)
		if err != nil && receiveCtx.Err() == nil {
			return fmt.Errorf("receiving messages: %w", err)
		}
		entries := make([]*entry, len(messages))
		for i, m := range messages {
			entries[i] = newEntry(s.Name, m, s.settings.MaxPayload)
			entries[i].defaultContentType(s.DefaultContentType)
			if s.settings.App && m.Action == Submit {
				entries[i].unique = endpoint.UniqueName(entries[i].job, jobid.AppScope)
			}
		}
		if s.afterLarge = slices.ContainsFunc(messages, isLarge); s.afterLarge {
			freeBuffers()
		}
		s.post(ctx, func() {
			s.window.receiving = false
			s.window.entries = append(s.window.entries, entries...)
			s.state.noteReceived(len(entries))
		})
		return nil
	})
}

func isLarge(m Message) bool { return max(int64(len(m.Body)), m.OmittedBytes) >= maxHeldBytes }

// freeBuffers frees the copies of a large message that the broker's client and gRPC keep in pools. A
// pool survives one collection.
func freeBuffers() {
	runtime.GC()
	debug.FreeOSMemory()
}

func (s *session) settle(ctx context.Context, decided []settlement) {
	if len(decided) == 0 {
		return
	}
	s.settling = true
	s.calls.Go(func() error {
		if err := s.tellBroker(ctx, decided); err != nil {
			return err
		}
		s.post(ctx, func() {
			s.settling, s.stalled = false, 0
			for _, d := range decided {
				d.entry.settled = true
				if d.entry.repeat {
					s.state.noteSkipped(d.entry.message)
				}
			}
		})
		return nil
	})
}

func (s *session) tellBroker(ctx context.Context, decided []settlement) error {
	var stored []Message
	for _, d := range decided {
		if !d.aside {
			stored = append(stored, d.entry.message)
		}
	}
	if len(stored) > 0 {
		if err := withTimeout(ctx, func(ctx context.Context) error { return s.reader.Ack(ctx, stored) }); err != nil {
			return fmt.Errorf("acknowledging messages: %w", err)
		}
		s.state.noteStored(stored)
	}
	for _, d := range decided {
		if !d.aside {
			continue
		}
		m := d.entry.message
		err := withTimeout(ctx, func(ctx context.Context) error { return s.reader.SetAside(ctx, m, d.reason) })
		if err != nil {
			return fmt.Errorf("setting a message aside: %w", err)
		}
		s.Log.Info("A message cannot become a job and was set aside", "message", m.ID, "cause", d.reason)
		s.state.noteAside(m, d.reason)
	}
	return nil
}

func (s *session) keep(ctx context.Context) {
	if len(s.window.entries) == 0 {
		s.stalled = 0
		return
	}
	s.stalled += KeepEvery
	held := s.window.held()
	if len(held) == 0 || s.keeping {
		return
	}
	s.keeping = true
	s.calls.Go(func() error {
		if err := withTimeout(ctx, func(ctx context.Context) error { return s.reader.Keep(ctx, held) }); err != nil {
			return fmt.Errorf("extending the time for messages: %w", err)
		}
		s.post(ctx, func() { s.keeping = false })
		return nil
	})
}

func (s *session) measureDepth(ctx context.Context) error {
	for round := 0; ; round++ {
		s.state.beginDepth()
		var depth Depth
		err := withTimeout(ctx, func(ctx context.Context) (err error) {
			depth, err = s.reader.Depth(ctx)
			return err
		})
		if err != nil {
			return fmt.Errorf("counting messages: %w", err)
		}
		// A failure that each session repeats at once must not look healed in between.
		s.state.noteDepth(depth, round > 0)
		if !backoff.Sleep(ctx, depthEvery) {
			return nil
		}
	}
}

// keepStream keeps a Produce stream open until ctx ends.
func (s *session) keepStream(ctx context.Context) {
	dial := metadata.AppendToOutgoingContext(ctx, transport.CreditsKey, strconv.Itoa(2*MaxBatch))
	for ctx.Err() == nil {
		peer := s.Producer
		peer.Address = s.state.producerAddress()
		if stream, err := peer.DialProducer(dial); err == nil {
			client := jobs.Dial(peer, jobs.RetryLimits{})
			s.post(ctx, func() { s.stream, s.client = stream, client })
			s.readStream(ctx, stream)
			stream.Close()
			s.post(ctx, func() {
				s.stream = nil
				s.window.restart("")
			})
			client.Close()
		}
		backoff.Sleep(ctx, redialPause)
	}
}

func (s *session) readStream(ctx context.Context, stream *transport.ProducerStream) {
	for {
		messages, err := stream.Recv()
		if err != nil {
			s.Log.V(1).Info("The stream for jobs has ended", "cause", err.Error())
			return
		}
		s.post(ctx, func() {
			for _, m := range messages {
				s.window.receive(m)
			}
		})
	}
}

func withTimeout(ctx context.Context, call func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return call(ctx)
}
