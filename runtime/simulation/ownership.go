package simulation

import (
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// deposedProfile cuts producers off from a shared queue while their workers hold prefetched jobs.
// Its streams keep their order and lose nothing before they break, as real ones do. So the rule of
// ownership also holds at handler starts.
var deposedProfile = Profile{
	Name: "deposed producer", Jobs: [2]int{60, 120}, Workers: [2]int{1, 3}, Submitters: [2]int{1, 2}, Storm: 50 * time.Second,
	FaultEvery: 2 * time.Second, Network: calmNetwork, Queue: queueFaults{slow: 0.02, latency: 2 * time.Millisecond},
	Handler: handlerFaults{nack: 0.05, delay: 0.2, mean: 1500 * time.Millisecond},
	Chaos:   []weighted{{producerCutOff, 3}, {ProducerPaused, 2}, {StreamCut, 3}, {StreamHalfOpen, 4}},
	shared:  true, exactStarts: true,
}

// cutOff keeps the active producer from the queue for a while, but not from its workers. Sometimes a
// standby takes over meanwhile.
func (w *flow) cutOff() {
	p := w.active()
	if p == nil {
		return
	}
	w.count(QueueOutage)
	p.cutOffUntil = w.now + w.upTo(4*p.config.Deadline)
	w.note(p.name, "cannot reach the queue until %v", p.cutOffUntil)
	if w.chance(0.5) {
		w.plan(w.upTo(p.config.Deadline), func() {
			if !w.healing {
				w.takeover()
			}
		})
	}
}

// confirmOwnership reads the queue's epoch.
func (p *producer) confirmOwnership(a delivery.ConfirmOwnership) {
	owned, sent := false, p.w.now
	o := p.w.planOperation(false)
	o.check = true
	p.run(o, func() error {
		owned = p.w.ledger.epoch == a.Epoch
		return nil
	}, func(err error) {
		if owned {
			p.noteConfirmation(sent, err)
		}
		p.take(delivery.OwnershipChecked{Op: a.Op, Owned: owned, Err: err})
	})
}

// noteConfirmation records the answer to an operation that only the queue's owner can succeed in.
func (p *producer) noteConfirmation(sent time.Duration, err error) {
	if err == nil {
		p.confirmedAt = max(p.confirmedAt, sent)
	}
}

// unconfirmedFor is how long ago the latest confirmed operation was sent, by the producer's clock.
func (p *producer) unconfirmedFor() time.Duration {
	return p.clock.read(p.w.now) - p.clock.read(p.confirmedAt)
}

// limitsStarts reports whether a time to start may be what is left of an overdue confirmation. A step
// of the wall clock can have shortened that.
func (p *producer) limitsStarts(within time.Duration) bool {
	return p.w.profile.shared && within > 0 && within <= p.config.Deadline*7/10
}

// checkOwnership checks that a producer whose confirmation has expired delivers no job and reports that.
func (v *controllerView) checkOwnership(dispatched bool) {
	age := v.p.unconfirmedFor()
	if !v.w.profile.shared || age < v.p.config.Deadline {
		return
	}
	if dispatched {
		v.w.violate("ownership", "%s delivers a job %v after its ownership was last confirmed", v.p.name, age)
	}
	if v.failures == 0 && !v.loading && v.stats().QueueError == "" {
		v.w.violate("ownership", "%s reports no trouble %v after its ownership was last confirmed", v.p.name, age)
	}
}

// checkOwnerOfStart checks the same deadline where a handler starts.
func (v *consumerView) checkOwnerOfStart(l *link, d protocol.Delivery) {
	p := l.flow.binders[l.binding]
	if !v.w.profile.exactStarts || p == nil {
		return
	}
	if age := p.unconfirmedFor(); age > p.config.Deadline+transit {
		v.w.violate("ownership", "%s starts %s %v after the ownership of %s was last confirmed", v.s.name, d.Job.MessageID, age, p.name)
	}
}

// producerCutOff selects cutOff in a profile's Chaos, and is counted as a QueueOutage.
const producerCutOff = faults
