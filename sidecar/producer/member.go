package producer

import (
	"cmp"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/go-logr/logr"

	"github.com/workpulling/workpulling/internal/base/backoff"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/queue"
	"github.com/workpulling/workpulling/runtime/transport"
	"github.com/workpulling/workpulling/sidecar/intake"
	"github.com/workpulling/workpulling/sidecar/producer/callback"
	"github.com/workpulling/workpulling/sidecar/producer/internal/schedules"
)

// Lease is the flow's Kubernetes Lease. *fencing.Lease implements it.
type Lease interface {
	Read(ctx context.Context) (fencing.LeaseRecord, error)
	Hold(ctx context.Context, holder string, duration time.Duration, seen fencing.LeaseRecord) (fencing.LeaseRecord, error)
	Release(ctx context.Context, seen fencing.LeaseRecord) (fencing.LeaseRecord, error)
	Halt(ctx context.Context, annotation string, seen fencing.LeaseRecord) (fencing.LeaseRecord, error)
}

// member runs the leader election for one producer replica. The leader owns the queue, and the
// others stand by. If the queue is not shared, the member leads for its whole life.
type member struct {
	log  logr.Logger
	self fencing.Member
	// shared is true if other members can open queue too.
	queue  *lazyQueue
	shared bool
	// exclusive and dataDir are those of Options.
	dataDir   string
	exclusive bool
	lease     Lease // nil without an API server
	// probe requests the status of the member at an address.
	probe func(ctx context.Context, address string) fencing.Answer
	// newProducer creates the producer of a term, which loads the queue as owner. halted is the
	// Lease's halt annotation. It also returns the recoverNonce under which it checked for an earlier
	// failure.
	newProducer func(owner, halted string, failed func(delivery.Failed)) (*endpoint.Producer, int64)
	// halt returns the record of a failure for the Lease. ok is false if the failure does not halt
	// the flow.
	halt func(delivery.Failed) (record haltRecord, ok bool)
	// nonce returns the latest known spec.recoverNonce.
	nonce func() int64
	// lowered returns the size limits that the memory limit has lowered.
	lowered func() *loweredSizes
	// configure applies the newest configuration to a producer.
	configure func(*endpoint.Producer)
	// verification returns how tokens are verified. It is nil with Options.Authenticator.
	verification func() fencing.Verification
	// times returns how long a leader may be silent before it is replaced, and the poll interval.
	times func() (silence, interval time.Duration)

	began       time.Time
	candidate   *fencing.Candidate // belongs to run
	termNumber  int64
	loaded      queue.Epoch // the highest epoch of an ended term
	watermark   watermarkFile
	deletedPods chan string // UIDs of deleted pods
	// waiting signals the reporter that jobs have begun to wait for a worker.
	waiting chan struct{}

	term        atomic.Pointer[leaderTerm]
	sender      atomic.Pointer[callback.Sender] // of the latest term
	view        atomic.Pointer[view]
	fenced      atomic.Uint64
	fencedTerms fencedTerms
	// operatorLostAt is when the reporter began to look for the operator; nil while it has a stream or needs none.
	operatorLostAt atomic.Pointer[time.Time]
	// refused counts the callers that this member refused as a standby.
	refused transport.Refusals
	sources sourceRegistry
}

// leaderTerm is one period in which this member leads and owns the queue.
type leaderTerm struct {
	producer  *endpoint.Producer
	schedules *schedules.Runner
	outbox    outboxRecord
	self      fencing.Member
	// fencedOut is set when another member has taken the queue, which ends the term.
	fencedOut atomic.Bool
	// unavailableSince is when the queue stopped working, in nanoseconds since the process began; 0 while it works.
	unavailableSince atomic.Int64
	// epoch is the epoch of the term's load, or 0 before it. fencedBy is the failure of the operation
	// that the queue refused after a takeover.
	epoch    atomic.Uint64
	fencedBy atomic.Pointer[delivery.Failed]
	// halt is the term's terminal failure, or nil.
	halt atomic.Pointer[haltRecord]
	// loadTook is how long the load took, once it is over.
	loadTook time.Duration
}

// loadMissingFrom reports whether the store does not know this term's load. That shows a failover
// that was too quick to cause an error.
func (term *leaderTerm) loadMissingFrom(owner queue.Owner) bool {
	loaded := queue.Epoch(term.epoch.Load())
	return owner.Epoch < loaded || loaded > 0 && owner.Epoch == loaded && owner.Address != term.self.Owner()
}

// view is an immutable snapshot of the member's latest poll of the queue and its owner.
type view struct {
	// owner is the last known leader. It may be out of date.
	owner fencing.Member
	epoch queue.Epoch
	// alive is true if the owner answered the last probe.
	alive bool
	// notPolled is true before the first read of the owner, when there is nothing to report.
	notPolled bool
	// readError is why the queue cannot be read; unreadableSince is when that began.
	readError       string
	cause           error
	unreadableSince time.Time
	// serverStart is the start time of the database server that answered last.
	serverStart time.Time
	// failedLoad is the latest load that this member gave up, or nil.
	failedLoad *failedLoad
}

// unreadableAlarm is how long a leader's reads may fail before its queue counts as unavailable.
const unreadableAlarm = 5 * time.Second

// unreadableFor reports whether the queue has been unreadable for at least d.
func (v *view) unreadableFor(d time.Duration) bool {
	return !v.unreadableSince.IsZero() && time.Since(v.unreadableSince) >= d //nolint:forbidigo // for a report
}

// failedLoad says why a readable queue could not be loaded. It holds until any member loads the
// queue, which raises the epoch.
type failedLoad struct {
	epoch       queue.Epoch
	cause       string
	lacksMemory bool
}

// currentFailedLoad returns the failed load, or nil if a member has got the queue since.
func (v *view) currentFailedLoad() *failedLoad {
	if v.failedLoad == nil || v.failedLoad.epoch != v.epoch || v.alive {
		return nil
	}
	return v.failedLoad
}

// failedForMemory reports whether the current failed load failed for lack of memory.
func (v *view) failedForMemory() bool {
	load := v.currentFailedLoad()
	return load != nil && load.lacksMemory
}

// ErrTakenOver ends a sidecar with Options.Exclusive whose queue another process has loaded.
var ErrTakenOver = errors.New("another process has taken the queue over")

// errNotPolled means that this standby has not read the queue's owner yet.
var errNotPolled = errors.New("this producer has not asked the queue yet")

// errStandby means that this member does not own the queue, and so has no statistics.
var errStandby = errors.New("this producer stands by")

func (m *member) init(config fencing.CandidateConfig) {
	m.began = time.Now() //nolint:forbidigo // the origin of a monotonic clock
	m.deletedPods = make(chan string, 64)
	m.waiting = make(chan struct{}, 1)
	m.candidate = fencing.NewCandidate(config)
	m.view.Store(&view{notPolled: true, readError: "the queue has not been asked yet"})
}

func (m *member) now() fencing.Now { return time.Since(m.began) } //nolint:forbidigo // a monotonic clock

// run alternates between standing by and leading until ctx ends, and then resigns.
func (m *member) run(ctx context.Context) error {
	defer m.queue.guard.KeepSaved()()
	if !m.shared {
		m.lead(ctx)
		return nil
	}
	for ctx.Err() == nil {
		if !m.standBy(ctx) {
			break
		}
		owner, epoch, _, _ := m.candidate.Owner()
		if m.exclusive && m.loaded > 0 && epoch > m.loaded && owner.BootNonce != m.self.BootNonce {
			return ErrTakenOver
		}
		m.lead(ctx)
	}
	return nil
}

// follow keeps polling after run has returned, so that requests can still be forwarded to the
// leader. It returns when ctx ends.
func (m *member) follow(ctx context.Context) {
	for backoff.Sleep(ctx, m.pollInterval()) {
		m.poll(ctx)
	}
}

// standBy polls until this member should load the queue. It returns false if ctx ends first.
func (m *member) standBy(ctx context.Context) bool {
	logged := ""
	for {
		m.poll(ctx)
		if m.candidate.WantsLease(m.now()) {
			m.readLease(ctx)
		}
		decision := m.candidate.Decide(m.now())
		if ctx.Err() != nil {
			return false
		}
		if decision.Act == fencing.Acquire && m.acquireLease(ctx) {
			decision = m.candidate.Decide(m.now())
		}
		if decision.Act == fencing.Load {
			m.log.Info("Taking the queue", "cause", decision.Why)
			return true
		}
		if decision.Why != logged {
			logged = decision.Why
			m.log.V(1).Info("Standing by", "cause", logged)
		}
		wait := m.pollInterval()
		if m.candidate.Soon() {
			wait = redialDelay
		}
		if !backoff.Sleep(ctx, wait) {
			return false
		}
	}
}

// redialDelay is when a refused connection is tried again.
const redialDelay = 200 * time.Millisecond

// acquireLease takes the Lease, and then rereads the queue's owner in case it has changed.
func (m *member) acquireLease(ctx context.Context) bool {
	silence, _ := m.times()
	seen, ok := m.candidate.Lease()
	if !ok {
		return false
	}
	record, err := m.lease.Hold(ctx, m.self.Holder(), silence, seen)
	if err != nil {
		m.log.V(1).Info("Another member is faster, or the API server does not answer", "cause", err.Error())
		return false
	}
	m.candidate.LeaseRead(m.now(), record, nil)
	m.readOwner(ctx)
	return true
}

// pollInterval is how often a member checks who owns the queue.
func (m *member) pollInterval() time.Duration {
	_, interval := m.times()
	return interval
}

// poll reads the queue's owner and, on a standby, probes that member.
func (m *member) poll(ctx context.Context) {
	silence, interval := m.times()
	m.candidate.Reconfigure(silence, interval)
	m.applyDeletedPods()
	known, _, _, ok := m.candidate.Owner()
	limited, cancel := context.WithTimeout(ctx, max(interval, time.Second))
	defer cancel()
	var probing sync.WaitGroup
	var answer fencing.Answer
	shouldProbe := ok && known.Streams != "" && m.term.Load() == nil
	if shouldProbe {
		probing.Go(func() { answer = m.probe(limited, known.Streams) })
	}
	m.readOwner(ctx)
	probing.Wait()
	if ctx.Err() != nil {
		return // a cancelled probe is no evidence about the leader
	}
	if shouldProbe {
		m.candidate.Asked(m.now(), known, answer)
	}
	m.publishView()
}

// readLease reads the Lease for the candidate. It costs a request to the API server, so it is
// called only when a decision depends on it.
func (m *member) readLease(ctx context.Context) {
	if m.lease == nil {
		m.candidate.LeaseRead(m.now(), fencing.LeaseRecord{}, errNoLease)
		return
	}
	record, err := m.lease.Read(ctx)
	if ctx.Err() == nil {
		m.candidate.LeaseRead(m.now(), record, err)
	}
}

var errNoLease = errors.New("this process has no way to the API server")

// ownerTimeout bounds a read of the queue's owner; a later answer is too stale to act on. It is the
// longest timeout of a poll.
const ownerTimeout = 3 * time.Second

func (m *member) readOwner(ctx context.Context) {
	limited, cancel := context.WithTimeout(ctx, ownerTimeout)
	defer cancel()
	term := m.term.Load()
	owner, err := m.queue.Owner(limited)
	if ctx.Err() != nil {
		return
	}
	m.candidate.OwnerRead(m.now(), owner, err)
	last := *m.view.Load()
	last.notPolled = false
	if err == nil {
		started := cmp.Or(m.queue.serverStart(), last.serverStart)
		if term != nil && (last.cause != nil || !started.Equal(last.serverStart) || term.loadMissingFrom(owner)) {
			term.producer.QueueAnswers()
		}
		last.readError, last.cause, last.unreadableSince, last.serverStart = "", nil, time.Time{}, started
	} else {
		if last.unreadableSince.IsZero() {
			last.unreadableSince = time.Now() //nolint:forbidigo // for a report
		}
		last.readError, last.cause = err.Error(), err
	}
	m.view.Store(&last)
}

// publishView copies the queue's owner, its liveness and the epoch to m.view for other goroutines.
func (m *member) publishView() {
	next := *m.view.Load()
	owner, epoch, alive, ok := m.candidate.Owner()
	next.epoch = epoch
	next.owner, next.alive = fencing.Member{}, false
	if ok {
		next.owner, next.alive = owner, alive
	}
	m.view.Store(&next)
}

// applyDeletedPods passes the queued pod deletions to the candidate.
func (m *member) applyDeletedPods() {
	for {
		select {
		case uid := <-m.deletedPods:
			m.candidate.PodGone(uid)
		default:
			return
		}
	}
}

// podGone reports a deleted pod to the producer and to the election.
func (m *member) podGone(uid string) {
	if term := m.term.Load(); term != nil {
		term.producer.WorkerGone(uid, "the pod was deleted")
	}
	if !m.shared {
		return
	}
	select {
	case m.deletedPods <- uid:
	default: // the liveness deadline detects it later
	}
}

// podTerminating reports to the producer that the deletion of a pod has begun.
func (m *member) podTerminating(uid string) {
	if term := m.term.Load(); term != nil {
		term.producer.WorkerTerminating(uid)
	}
}

// incarnationOver reports to the producer that a worker process has ended.
func (m *member) incarnationOver(podUID, bootNonce, reason string) {
	if term := m.term.Load(); term != nil {
		term.producer.IncarnationOver(podUID, bootNonce, reason)
	}
}

// noteRefusal counts a refusal at the intake. A standby, which refuses callers without a token, has
// no statistics, so its refusals appear only in the log.
func (m *member) noteRefusal(refusal *transport.Refusal) {
	if p := m.producer(); p != nil {
		p.NoteRefusal(refusal)
		return
	}
	m.refused.Note(m.log, refusal, time.Now()) //nolint:forbidigo // the pace of a log
}

// noteWaiting triggers a report that jobs have begun to wait, because the operator may have to start
// workers.
func (m *member) noteWaiting() {
	select {
	case m.waiting <- struct{}{}:
	default:
	}
}

// producer returns the producer of the current term, nil while standing by.
func (m *member) producer() *endpoint.Producer {
	if term := m.term.Load(); term != nil && !term.fencedOut.Load() {
		return term.producer
	}
	return nil
}

// route returns where the intake sends jobs: to this process or to the leader.
func (m *member) route() intake.Route {
	if m.producer() != nil {
		return intake.Route{Here: true}
	}
	v := m.view.Load()
	if v.alive {
		return intake.Route{Address: v.owner.Intake}
	}
	return intake.Route{QueueUnreadable: v.cause != nil, LacksMemory: v.failedForMemory()}
}

// loadLacksMemory reports whether the queue is not loaded because the last attempt lacked memory.
func (m *member) loadLacksMemory(ctx context.Context) bool {
	stats, err := m.stats(ctx)
	if err != nil || stats.Epoch == 0 && stats.QueueAvailable { // no attempt of a current term has failed
		return m.view.Load().failedForMemory()
	}
	return stats.Phase == delivery.PhaseLoading && stats.QueueLacksMemory
}

// halted reports whether the current term has failed permanently.
func (m *member) halted(ctx context.Context) bool {
	stats, err := m.stats(ctx)
	return err == nil && stats.Failure != nil
}

// stats returns the statistics of the current term, or errStandby.
func (m *member) stats(ctx context.Context) (endpoint.ProducerStats, error) {
	p := m.producer()
	if p == nil {
		return endpoint.ProducerStats{}, errStandby
	}
	stats, err := p.Stats(ctx)
	if err == nil && m.shared && stats.Failure != nil && errors.Is(stats.Failure.Cause, queue.ErrFenced) {
		return endpoint.ProducerStats{}, errStandby // it is about to resign
	}
	// An idle flow writes nothing that could fail, but its leader keeps asking who owns the queue.
	if v := m.view.Load(); stats.QueueAvailable && v.unreadableFor(unreadableAlarm) {
		stats.QueueAvailable, stats.QueueMessage = false, v.readError
	}
	stats.WantedSlots = m.sources.wantedSlots(stats, m.queue.currentTally())
	stats.WantedSlots += min(m.schedules().Report().WantedSlots, max(stats.SlotLimit-stats.WantedSlots, 0))
	return stats, err
}
