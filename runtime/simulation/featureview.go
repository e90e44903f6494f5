package simulation

import (
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// rateSlack is how much a rate limit may catch up after a late timer.
const rateSlack = 20 * time.Millisecond

// featureView is the part of a controllerView that checks the rules of the job features. Times are
// those of the producer's own clocks.
type featureView struct {
	*controllerView

	replacing []*life // see noteReplacements

	touched   map[int64]bool      // jobs whose stored delay this process may have replaced
	notBefore map[int64]time.Time // of the other jobs, as a load showed it
	retryAt   map[int64]instant   // the end of a Retry-After in this session
	owedDelay map[int64]time.Time // the least NotBefore that a failed attempt has yet to write
	reported  map[string]int64    // checkpoints of attempts that held their job, with its sequence
	starts    []delivery.Now      // dispatches under the present rate limit
	abandoned []*deliveryView     // whose handlers may still run
}

// instant is a time by both clocks of a producer. A wait may end by either.
type instant struct {
	now  delivery.Now
	wall time.Time
}

func newFeatureView(v *controllerView) *featureView {
	return &featureView{
		controllerView: v,
		touched:        map[int64]bool{}, notBefore: map[int64]time.Time{}, retryAt: map[int64]instant{},
		owedDelay: map[int64]time.Time{}, reported: map[string]int64{},
	}
}

// forgetDelay notes that a job need not wait for what it was known to wait for.
func (v *featureView) forgetDelay(seq int64) {
	v.touched[seq] = true
	delete(v.notBefore, seq)
	delete(v.retryAt, seq)
	delete(v.owedDelay, seq)
}

func (v *featureView) delaysLoaded(rows []queue.Row) {
	clear(v.notBefore)
	clear(v.retryAt)
	clear(v.owedDelay)
	for _, row := range rows {
		if !v.touched[row.StoreSeq] && !row.Schedule.NotBefore.IsZero() {
			v.notBefore[row.StoreSeq] = row.Schedule.NotBefore
		}
	}
}

// slotsHeard excuses a controller that believes an outdated report of no hung handlers. A report has
// no number, because a real stream keeps the order of its messages.
func (v *featureView) slotsHeard(b *bindingView, slots protocol.Slots) {
	if slots.Hung == 0 && v.w.counts.Faults[MessageReordered] > 0 {
		v.abandoned = slices.DeleteFunc(v.abandoned, func(d *deliveryView) bool { return d.binding == b })
	}
}

// settlementHeard notes an abandoned handler, or the wait that a settlement requires.
func (v *featureView) settlementHeard(d *deliveryView, s protocol.Settlement) {
	if s.Outcome == protocol.Abandoned {
		v.abandoned = append(v.abandoned, d)
	}
	if v.w.features != nil && (s.Outcome == protocol.Delayed || s.Outcome == protocol.Nacked) {
		v.retryAt[d.ref.StoreSeq] = instant{v.clock() + s.RetryAfter, v.p.wall().Add(s.RetryAfter)}
		v.owedDelay[d.ref.StoreSeq] = v.p.wall().Add(s.RetryAfter)
	}
}

// reportHeard notes a checkpoint that is not fenced.
func (v *featureView) reportHeard(conn delivery.ConnID, m protocol.JobReport) {
	if b := v.workers.known(m.BindingRef); b != nil && b.listens(conn) {
		if d := b.deliveries[m.WorkerSeq]; d != nil && !d.sure && d.attempt == m.Attempt {
			v.reported[string(m.Checkpoint)] = d.ref.StoreSeq
		}
	}
}

// checkParts checks what a batch is about to write for the job features.
func (v *featureView) checkParts(b queue.Batch) {
	v.checkReplacements(b.Stores)
	for _, r := range b.Reschedules {
		if !r.NotBefore.Before(v.owedDelay[r.StoreSeq]) {
			delete(v.owedDelay, r.StoreSeq)
		}
	}
	for _, r := range b.DeadLetters {
		delete(v.owedDelay, r.StoreSeq)
	}
	for _, r := range b.Confirms {
		delete(v.owedDelay, r.StoreSeq)
	}
	for _, c := range b.Checkpoints {
		if v.reported[string(c.Data)] != c.StoreSeq {
			v.w.violate("checkpoint", "%s stores %s for %v, whose attempt did not hold the job", v.p.name, c.Data, c.JobRef)
		}
	}
	for _, c := range b.Cancels {
		if !c.Final {
			continue
		}
		v.writes.excuseAttempt(c.JobRef)
		delete(v.owedDelay, c.StoreSeq)
		if v.newest() && (v.dispatch.finished[c.JobRef] || v.dispatch.latest[c.MessageID] == nil && v.recovery.guarded(c.JobRef, "") != nil) {
			v.w.violate("cancel", "%s ends %v as cancelled, although a handler's success stands or may still come", v.p.name, c.JobRef)
		}
	}
}

func (v *featureView) dispatched(f *life, d protocol.Delivery) {
	if v.w.features != nil && v.newest() {
		v.checkDispatch(f, d)
	}
	v.touched[d.StoreSeq] = true
}

// checkDispatch checks a new delivery of the controller that owns the queue.
func (v *featureView) checkDispatch(f *life, d protocol.Delivery) {
	if f.cancelStored {
		v.w.violate("cancel", "%s dispatches %v, whose cancellation is stored", v.p.name, f.ref)
	}
	if before := v.w.ledger.blocker(f, v.p.config); before != nil {
		v.w.violate("strict", "%s dispatches %v before %v of the same key has ended", v.p.name, f.ref, before.ref)
	}
	v.checkTime(f, d)
	v.checkConcurrency(f)
	v.checkRate()
	v.checkCheckpoint(f, string(d.Job.Checkpoint))
}

func (v *featureView) checkTime(f *life, d protocol.Delivery) {
	seq, wall := f.ref.StoreSeq, v.p.latestWall() // a job that was due stays due
	if stored, ok := v.notBefore[seq]; ok && !stored.Equal(f.schedule.NotBefore) {
		v.w.meet(metStoredDelay)
	}
	if due := f.schedule.NotBefore; wall.Before(due) {
		v.w.meet(metRunNow)
	} else if !due.IsZero() {
		v.w.meet(metScheduled)
	}
	// Another producer's clock may have been ahead when the job was first dispatched.
	submitted := !f.hurried && f.retryAt.IsZero() && wall.Before(f.schedule.NotBefore) && !v.touched[seq]
	if submitted || wall.Before(v.notBefore[seq]) || v.clock() < v.retryAt[seq].now && wall.Before(v.retryAt[seq].wall) {
		v.w.violate("early", "%s dispatches %v before its time", v.p.name, f.ref)
	}
	switch left := f.schedule.Expires.Sub(v.p.wall()); {
	case f.schedule.Expires.IsZero() || d.Attempt > 1 && !v.p.config.ExpireRetries:
		if d.StartWithin != 0 && !v.p.limitsStarts(d.StartWithin) {
			v.w.violate("expiry", "%s limits the start of %v, which does not expire", v.p.name, f.ref)
		}
	case d.StartWithin <= 0 || d.StartWithin > max(left, time.Nanosecond):
		v.w.violate("expiry", "%s gives %v %v to start, it expires in %v", v.p.name, f.ref, d.StartWithin, left)
	}
}

// mayRunBeside returns the other jobs that the controller must assume to be running: those of its bindings,
// those of workers that it still has to wait for after a restart, and the abandoned attempts that count.
// A nil counts takes all of these.
func (v *featureView) mayRunBeside(f *life, counts func(*deliveryView) bool) (others []*life) {
	v.abandoned = slices.DeleteFunc(v.abandoned, func(d *deliveryView) bool { return !v.stillRuns(d) })
	for _, d := range v.abandoned {
		if counts == nil || counts(d) {
			others = append(others, v.w.ledger.bySeq[d.ref.StoreSeq])
		}
	}
	for _, other := range v.w.ledger.open {
		if other == f || v.recovery.proven[other.ref.StoreSeq] {
			continue
		}
		d := v.dispatch.latest[other.ref.MessageID]
		g := v.recovery.guarded(other.ref, "")
		isBound := d != nil && d.ref == other.ref && !d.heard && v.workers.alive(d.binding) && !v.tookBackUnsent(d)
		runsUnclaimed := d == nil && g != nil && g.run != nil && !g.run.done
		if isBound || runsUnclaimed {
			others = append(others, other)
		}
	}
	return others
}

func (v *featureView) checkConcurrency(f *life) {
	c := v.p.config
	perKey := c.KeyConcurrency
	if c.StrictKeys {
		perKey = 1
	}
	all, ofKey := 1, 1
	for _, other := range v.mayRunBeside(f, nil) {
		if all++; f.schedule.Key != "" && other.schedule.Key == f.schedule.Key {
			ofKey++
		}
	}
	switch {
	case c.MaxConcurrency > 0 && all > c.MaxConcurrency:
		v.w.violate("limit", "%s dispatches %v as job %d of at most %d", v.p.name, f.ref, all, c.MaxConcurrency)
	case perKey > 0 && ofKey > perKey:
		v.w.violate("limit", "%s dispatches %v as job %d of its key, of at most %d", v.p.name, f.ref, ofKey, perKey)
	case all > 1 && all == c.MaxConcurrency, ofKey > 1 && ofKey == perKey:
		v.w.meet(metLimitReached)
	}
}

// stillRuns reports whether the handler of a delivery runs on a worker that is still bound.
func (v *featureView) stillRuns(d *deliveryView) bool {
	return v.workers.alive(d.binding) && slices.ContainsFunc(v.w.pods, func(p *pod) bool {
		return p.sidecar != nil && p.sidecar.name == d.binding.incarnation.BootNonce && p.sidecar.runOf(v.w, d.ref) != nil
	})
}

func (v *featureView) checkRate() {
	v.starts = append(v.starts, v.clock())
	if exceedsRate(v.starts, v.p.config.StartsPerSecond, rateSlack) {
		v.w.violate("rate", "%s dispatches more than %v jobs a second", v.p.name, v.p.config.StartsPerSecond)
	}
}

func (v *featureView) resetRate() { v.starts = nil }

// exceedsRate reports whether the last start comes too soon after any earlier one.
func exceedsRate(starts []time.Duration, rate float64, slack time.Duration) bool {
	last := len(starts) - 1
	for i := 0; i < last && rate > 0; i++ {
		if float64(last-i) > rate*(starts[last]-starts[i]+slack+time.Microsecond).Seconds() {
			return true
		}
	}
	return false
}

// checkCheckpoint demands the latest acknowledged checkpoint, or one that is stored after it.
func (v *featureView) checkCheckpoint(f *life, got string) {
	if got != "" {
		v.w.meet(metResumed)
	}
	unwritten := v.reported[got] == f.ref.StoreSeq && !slices.Contains(f.checkpoints, got)
	switch {
	case got == "" && f.acknowledged == 0, got != "" && unwritten:
	case !slices.Contains(f.checkpoints[max(0, f.acknowledged-1):], got):
		v.w.violate("checkpoint", "%s dispatches %v with checkpoint %q; the first %d of %v were acknowledged",
			v.p.name, f.ref, got, f.acknowledged, f.checkpoints)
	}
}

// --- the worker

// deliveryKey names a delivery at a worker.
type deliveryKey struct {
	binding string
	seq     int64
}

// startLimits are the reasons for which a worker must not start a delivery that it has received.
type startLimits struct {
	startBy   delivery.Now // by the worker's clock, or 0
	cancelled bool
}

func (v *consumerView) noteStartLimits(l *link, message protocol.ToWorker) {
	switch m := message.(type) {
	case protocol.SequencedMessage:
		for _, d := range m.Deliveries {
			// The worker may have dropped an earlier copy, and its cancellation with it.
			key, limits := deliveryKey{m.BindingID, d.WorkerSeq}, startLimits{}
			if d.StartWithin > 0 {
				limits.startBy = max(v.limits[key].startBy, v.s.clock.read(v.w.now)+d.StartWithin)
			}
			v.limits[key] = limits
		}
	case protocol.CancelJobs:
		for _, seq := range m.WorkerSeqs {
			if key := (deliveryKey{m.BindingID, seq}); m.BindingID == l.binding {
				v.limits[key] = startLimits{cancelled: true}
			}
		}
	}
}

func (v *consumerView) checkStartLimits(l *link, f *life, d protocol.Delivery) {
	switch limits := v.limits[deliveryKey{l.binding, d.WorkerSeq}]; {
	case limits.cancelled:
		v.w.violate("cancel", "%s starts %v after it was told of the cancellation", v.s.name, f.ref)
	case d.StartWithin > 0 && limits.startBy > 0 && v.s.clock.read(v.w.now) > limits.startBy:
		v.w.violate("expiry", "%s starts %v after it has expired", v.s.name, f.ref)
	}
}
