package simulation

import (
	"slices"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// This file checks the tasks that declare their attempts.

// noteUnsent checks the deliveries that wait for a write as if they had been sent.
func (v *taskView) noteUnsent() {
	for bindingID, d := range v.p.machine.Unsent() {
		b := v.workers.bindings[bindingID]
		if b == nil || b.deliveries[d.WorkerSeq] != nil {
			continue
		}
		v.dispatch.dispatched(b, d)
		if view := b.deliveries[d.WorkerSeq]; view != nil {
			view.unsent = true
		}
	}
}

// tookBackUnsent reports whether the controller has withdrawn a delivery that it never sent. No message
// says so while its worker has no stream.
func (v *featureView) tookBackUnsent(view *deliveryView) bool {
	if !view.unsent || view.binding.conn != 0 {
		return false
	}
	for _, d := range v.p.machine.Unsent() {
		if d.StoreSeq == view.ref.StoreSeq {
			return false
		}
	}
	return true
}

// checkOnce checks the dispatch of a job whose task, which may be nil, has one attempt.
func (v *taskView) checkOnce(f *life, t *declaredTask, view *deliveryView) {
	view.once = t != nil && t.Attempts == 1
	if view.once && f.onceRuns > 0 {
		v.w.violate("once", "%s dispatches %v again, which has one attempt and has started", v.p.name, f.ref)
	}
}

// noteSent demands the record of a single start before the delivery leaves the producer.
func (v *taskView) noteSent(d *deliveryView) {
	if d == nil {
		return
	}
	d.unsent = false
	f := v.w.ledger.bySeq[d.ref.StoreSeq]
	if !d.once || !v.newest() || f == nil || f.settled {
		return
	}
	v.w.meet(metStartRecorded)
	if !f.startRecorded {
		v.w.violate("once", "%s sends %v, whose start is not recorded", v.p.name, d.ref)
	}
}

// beginRun counts a handler that begins under the record of its start.
func (f *life) beginRun(r *run) {
	r.once = f.startRecorded && !f.settled
	r.redrives = f.redrives
	if r.once {
		f.onceRuns++
	}
}

// endRun lets a job start again whose handler has given it back.
func (f *life) endRun(r *run, outcome protocol.Outcome) {
	givenBack := outcome == protocol.Delayed || outcome == protocol.HandedBack
	if givenBack && r != nil && r.once && r.redrives == f.redrives {
		f.onceRuns--
	}
}

// mayUseTaskAttempts reports whether some revision declares no more attempts than the job has had.
func (l *ledger) mayUseTaskAttempts(f *life) bool {
	return l.w.hasTasks() && slices.ContainsFunc(l.w.features.revisions, func(table *protocol.TaskTable) bool {
		return slices.ContainsFunc(table.All(), func(t protocol.Task) bool {
			return t.Name == f.task() && t.Attempts > 0 && f.dispatches+f.lost >= t.Attempts
		})
	})
}
