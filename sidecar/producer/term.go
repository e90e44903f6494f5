package producer

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/sidecar/producer/internal/schedules"
)

// lead runs a leader term until ctx ends, another member fences it, or loads have failed for so long
// that another member should try. A permanent failure does not end the term, because another load
// would not fix it.
func (m *member) lead(ctx context.Context) {
	ctx, leave := context.WithCancel(ctx)
	defer leave()
	m.termNumber++
	term := &leaderTerm{self: m.self}
	term.self.Turn = m.termNumber
	failed := make(chan struct{}, 1)
	lease, _ := m.candidate.Lease()
	var nonce int64
	term.producer, nonce = m.newProducer(term.self.Owner(), lease.Halted, func(f delivery.Failed) {
		if record, ok := m.halt(f); ok {
			term.halt.Store(&record)
		} else if m.shared && errors.Is(f.Cause, queue.ErrFenced) {
			term.fencedBy.Store(&f)
			term.fencedOut.Store(true)
		}
		select {
		case failed <- struct{}{}:
		default: // superviseTerm already has a wake-up pending
		}
	})
	term.schedules = schedules.New(term.producer.Occurrences(), time.Now) //nolint:forbidigo // the endpoint runs on the real clock
	m.term.Store(term)
	m.configure(term.producer)
	if m.nonce() != nonce { // it changed before apply could see this term's producer
		term.producer.Recover()
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = term.producer.Run(ctx)
	}()
	var saving sync.WaitGroup
	saving.Go(func() { m.watermark.follow(ctx, term.producer, done) })
	saving.Go(func() { m.sendCallbacks(ctx, term.producer) })
	saving.Go(func() { term.schedules.Run(ctx) })
	saving.Go(func() { m.recordOutbox(ctx, term) })
	lost := m.shared && m.superviseTerm(ctx, term, failed)
	if m.shared {
		leave()
	}
	<-done
	saving.Wait()
	if !m.shared {
		return // keep the term: a stopped producer still serves lookups
	}
	m.term.Store(nil)
	m.loaded = max(m.loaded, queue.Epoch(term.epoch.Load()))
	m.releaseLease(context.WithoutCancel(ctx), term)
	if lost {
		m.candidate.Lost(m.now(), term.loadTook)
	}
}

// superviseTerm renews the Lease and checks for a takeover. It returns true if the term was lost,
// and false if ctx ended.
func (m *member) superviseTerm(ctx context.Context, term *leaderTerm, failed <-chan struct{}) bool {
	began := m.now()
	renewed := began - time.Hour
	for {
		m.poll(ctx)
		silence, _ := m.times()
		if now := m.now(); now-renewed >= silence/4 && m.renewLease(ctx, silence) {
			renewed = now
		}
		halt := term.halt.Load()
		if stats, err := term.producer.Stats(ctx); err == nil {
			term.epoch.Store(uint64(stats.Epoch))
			if stats.Failure == nil {
				term.halt.CompareAndSwap(halt, nil) // recovered: never publish it again, even if the nonce is reverted
			}
			if over := m.termIsOver(term, stats, began, silence); over {
				return true
			}
			m.publishHalt(ctx, term, stats)
		}
		backoff.SleepOrWake(ctx, m.pollInterval(), failed)
		if term.fencedOut.Load() {
			if stats, err := term.producer.Stats(ctx); err == nil { // it may have loaded and failed between two polls
				term.epoch.Store(uint64(stats.Epoch))
			}
			return m.markFenced(term, "a write was refused")
		}
		if ctx.Err() != nil {
			return false
		}
	}
}

// termIsOver updates the term from the producer's statistics, and reports whether it has to end.
func (m *member) termIsOver(term *leaderTerm, stats endpoint.ProducerStats, began, silence time.Duration) bool {
	m.noteAvailability(term, stats)
	owner, epoch, _, _ := m.candidate.Owner()
	switch {
	case stats.Epoch == 0 && m.unavailableFor(term) >= silence:
		m.log.Info("The queue cannot be loaded; standing by until the next attempt", "cause", stats.QueueMessage)
		next := *m.view.Load()
		next.failedLoad = &failedLoad{epoch: epoch, cause: stats.QueueMessage, lacksMemory: stats.QueueLacksMemory}
		m.view.Store(&next)
		return true
	case stats.Epoch == 0:
		return false
	case epoch > stats.Epoch && owner != term.self:
		return m.markFenced(term, "member "+owner.Pod+" has loaded it")
	case term.loadTook == 0:
		term.loadTook = m.now() - began
	case m.now()-began > 5*silence:
		m.candidate.Kept()
	}
	return false
}

// markFenced records that another member has taken the queue. It always returns true.
func (m *member) markFenced(term *leaderTerm, cause string) bool {
	term.fencedOut.Store(true)
	m.fenced.Add(1)
	m.fencedTerms.add(term.epoch.Load(), term.fencedBy.Load(), cause)
	m.log.Info("Another member has the queue now; standing by", "cause", cause)
	return true
}

// renewLease renews the Lease, or retakes it if it has no live holder. The term continues even
// without the Lease (B-253).
func (m *member) renewLease(ctx context.Context, silence time.Duration) bool {
	if m.lease == nil {
		return false
	}
	if seen, ok := m.candidate.Lease(); !ok || seen.Holder != m.self.Holder() {
		m.readLease(ctx)
	}
	if !m.candidate.MayHold(m.now()) {
		return false
	}
	seen, _ := m.candidate.Lease()
	record, err := m.lease.Hold(ctx, m.self.Holder(), silence, seen)
	if err != nil {
		m.candidate.LeaseRead(m.now(), seen, err)
		return false
	}
	m.candidate.LeaseRead(m.now(), record, nil)
	return true
}

// haltAnnotation returns the term's permanent failure, encoded for the Lease. It is empty if there
// is none under the current nonce.
func (m *member) haltAnnotation(term *leaderTerm) string {
	if record := term.halt.Load(); record != nil && record.RecoverNonce == m.nonce() {
		return record.encode()
	}
	return ""
}

// publishHalt writes the term's failure to the Lease, so that a member that takes over does not load
// the failed queue. It clears the annotation after a successful load.
func (m *member) publishHalt(ctx context.Context, term *leaderTerm, stats endpoint.ProducerStats) {
	annotation := m.haltAnnotation(term)
	seen, ok := m.candidate.Lease()
	if m.lease == nil || !ok || seen.Holder != m.self.Holder() || seen.Halted == annotation {
		return
	}
	if annotation == "" && (stats.Failure != nil || stats.Epoch == 0) {
		return
	}
	record, err := m.lease.Halt(ctx, annotation, seen)
	m.candidate.LeaseRead(m.now(), record, err)
}

// releaseLease publishes the term's failure, if any, and releases the Lease so that another member
// need not wait.
func (m *member) releaseLease(ctx context.Context, term *leaderTerm) {
	if m.lease == nil {
		return
	}
	annotation := m.haltAnnotation(term)
	for range 2 {
		seen, err := m.lease.Read(ctx)
		if err != nil || seen.Holder != m.self.Holder() {
			return
		}
		if annotation != "" && seen.Halted != annotation {
			if seen, err = m.lease.Halt(ctx, annotation, seen); err != nil {
				continue
			}
		}
		if record, err := m.lease.Release(ctx, seen); err == nil {
			m.candidate.LeaseRead(m.now(), record, nil)
			return
		}
	}
}

// noteAvailability remembers since when the queue does not work, so that a standby can take over. A
// backlog that fills the memory does not count: stored jobs run, and a standby has the same limit.
func (m *member) noteAvailability(term *leaderTerm, stats endpoint.ProducerStats) {
	memoryFull := stats.Phase == delivery.PhaseRunning && stats.QueueFull && stats.QueueLacksMemory
	switch {
	case stats.QueueAvailable || stats.Failure != nil || memoryFull:
		term.unavailableSince.Store(0)
	case term.unavailableSince.Load() == 0:
		term.unavailableSince.Store(int64(m.now()))
	}
}

// unavailableFor is how long the queue has not worked for the term.
func (m *member) unavailableFor(term *leaderTerm) time.Duration {
	since := term.unavailableSince.Load()
	if since == 0 {
		return 0
	}
	return m.now() - time.Duration(since)
}
