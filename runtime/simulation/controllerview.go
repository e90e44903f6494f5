package simulation

import (
	"errors"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/queue"
)

// controllerView checks one Controller from outside, by its events and actions, which it passes to
// its parts. A part may read the fields of another, but only the owner assigns them.
type controllerView struct {
	p *producer
	w *flow

	snapshot delivery.Stats // of the machine after its latest step, once somebody has looked
	fresh    bool
	session  string
	loading  bool
	loadOp   delivery.OpID
	reading  delivery.OpID
	failures int

	intake   *intakeView
	writes   *batchView
	workers  *rosterView
	dispatch *dispatchView
	recovery *claimView
	features *featureView
	tasks    *taskView
	figures  *statsView
}

func newControllerView(p *producer) *controllerView {
	v := &controllerView{p: p, w: p.w, loading: true}
	v.intake = &intakeView{controllerView: v, endpoints: map[delivery.ConnID]*endpointView{}, accepted: map[queue.JobRef]bool{}}
	v.writes = &batchView{controllerView: v, accepts: map[queue.JobRef]delivery.Now{}, owed: map[queue.JobRef]bool{}}
	v.workers = newRosterView(v)
	v.dispatch = newDispatchView(v)
	v.recovery = newClaimView(v)
	v.features = newFeatureView(v)
	v.tasks = &taskView{controllerView: v}
	v.figures = &statsView{controllerView: v, mostMemory: p.config.MemoryBytes}
	return v
}

// stats is the machine's snapshot, made once a step at most.
func (v *controllerView) stats() *delivery.Stats {
	if !v.fresh {
		v.p.machine.Snapshot(&v.snapshot)
		v.fresh = true
	}
	return &v.snapshot
}

// newest reports whether this controller owns the queue: what an older one believes is its own affair.
func (v *controllerView) newest() bool { return v.p.epoch != 0 && v.p.epoch == v.w.ledger.epoch }

// before looks at an event on its way in.
func (v *controllerView) before(event delivery.Event) {
	v.fresh = false
	switch e := event.(type) {
	case delivery.ProducerAttached, delivery.ProducerDetached, delivery.ProducerMessage, delivery.SetIntake:
		v.intake.producerEvent(event)
	case delivery.WorkerMessage, delivery.WorkerDisconnected, delivery.WorkerGone:
		v.workers.workerEvent(event)
	case delivery.Reconfigure:
		v.dispatch.stopOrderCheck()
		v.features.resetRate()
		v.figures.raiseBudget(e.Config.MemoryBytes)
	case delivery.Redriven:
		v.redriven(e)
	case delivery.RunNowRequested:
		v.features.forgetDelay(e.Ref.StoreSeq)
	case delivery.SuspendTasks:
		v.tasks.suspended = e.Names
	}
}

// redriven notes that the controller is told of a person's decision, if it is about what it has loaded: from here on it must hold the job.
func (v *controllerView) redriven(e delivery.Redriven) {
	v.dispatch.noteRedrive(e.Row.JobRef)
	v.features.forgetDelay(e.Row.StoreSeq)
	f := v.w.ledger.bySeq[e.Row.StoreSeq]
	if v.loading || e.Epoch != v.p.epoch || !v.newest() || f == nil || f.ref != e.Row.JobRef || f.settled {
		return
	}
	f.untold, f.holder = false, v
}

// after looks at what the event made the controller do.
func (v *controllerView) after(event delivery.Event, actions []delivery.Action) {
	if v.failures > 0 && len(actions) > 0 {
		v.w.violate("I-11", "%s acts after it failed: %s", v.p.name, describe(actions[0]))
	}
	switch e := event.(type) {
	case delivery.Loaded:
		v.loaded(e)
	case delivery.Applied:
		v.writes.applied(e)
	case delivery.JobsRead:
		if e.Op == v.reading {
			v.reading = 0
		}
	case delivery.ProducerMessage:
		v.intake.offered(e, actions)
	}
	v.features.noteReplacements(event)
	if v.w.hasTasks() {
		v.tasks.observe()
	}
	dispatched := false
	for _, action := range actions {
		switch a := action.(type) {
		case delivery.LoadQueue:
			v.loading, v.loadOp = true, a.Op
		case delivery.ApplyBatch:
			v.writes.apply(a)
			v.tasks.checkFailureTasks(a.Batch)
		case delivery.ReadJobs:
			if v.reading != 0 && !v.w.hasTasks() { // the pass over the jobs of tasks has reads of its own
				v.w.violate("action", "%s has two reads in flight", v.p.name)
			}
			v.reading = a.Op
		case delivery.ToWorker:
			dispatched = v.workers.toWorker(a) || dispatched
		case delivery.ToProducer:
			v.intake.toProducer(a)
		case delivery.JobSettled:
			v.jobSettled(a)
		case delivery.Failed:
			v.failed(a)
		}
	}
	if v.w.hasTasks() {
		v.tasks.noteUnsent()
	}
	v.checkOwnership(dispatched)
	v.dispatch.checkOrder()
	if len(v.writes.owed) > 0 {
		v.writes.excusePaused()
	}
	if e, ok := event.(delivery.Applied); ok {
		v.writes.checkAnswer(e)
	}
	if v.failures == 0 && !v.loading {
		v.checkHeld()
		v.writes.checkUnwritten()
		v.figures.checkStats(dispatched)
	}
}

func (v *controllerView) loaded(e delivery.Loaded) {
	if e.Err != nil || e.Op != v.loadOp {
		return
	}
	v.loadOp = 0
	v.loading, v.reading = false, 0
	v.p.epoch = e.Epoch
	if v.newest() {
		v.recovery.guardJobs(e)
	}
	v.session = v.stats().Session
	v.intake.startSession()
	v.writes.startSession(e.State.Cursor)
	v.workers.startSession()
	v.dispatch.startSession()
	v.features.delaysLoaded(e.Rows)
	if v.newest() {
		for _, f := range v.w.ledger.open {
			f.holder = nil
		}
		for _, row := range e.Rows {
			if f := v.w.ledger.bySeq[row.StoreSeq]; f != nil && f.ref == row.JobRef && !f.settled {
				f.untold, f.holder = false, v
			}
		}
	}
}

// checkHeld is I-1 for the live part: the controller must hold every open job that it was told of.
func (v *controllerView) checkHeld() {
	for _, f := range v.w.ledger.open {
		if f.holder != v {
			continue
		}
		if ref, ok := v.p.machine.Holds(f.ref); !ok || ref != f.ref {
			v.w.violate("I-1", "%s was told of %v and holds %v", v.p.name, f.ref, ref)
			return
		}
	}
}

// clock is the time of the producer.
func (v *controllerView) clock() delivery.Now { return v.p.clock.read(v.w.now) }

func (v *controllerView) jobSettled(a delivery.JobSettled) {
	f := v.w.ledger.bySeq[a.Ref.StoreSeq]
	if f == nil || f.ref != a.Ref || !f.settled && f.redrives == 0 { // a person may have been quicker than the answer
		if v.newest() {
			v.w.violate("I-8", "%s says that %v is settled, which is not durable", v.p.name, a.Ref)
		}
		return
	}
	if a.Cancelled && !f.replaced && (!f.cancelStored || f.confirms > 0) {
		v.w.violate("cancel", "%s says that %v is cancelled, which it is not", v.p.name, a.Ref)
	}
	if a.Merged && !f.replaced {
		v.w.violate("unique", "%s says that %v is merged, which it is not", v.p.name, a.Ref)
	}
	if !a.DeadLettered && !a.Cancelled && !a.Merged && !f.finished(v.w.ledger) {
		v.w.violate("I-8", "%s says that %v is confirmed, no handler finished it", v.p.name, a.Ref)
	}
}

// failed checks that a terminal failure is the first and has a cause.
func (v *controllerView) failed(f delivery.Failed) {
	if v.failures++; v.failures > 1 {
		v.w.violate("I-11", "%s failed twice", v.p.name)
	}
	if !errors.Is(f.Cause, queue.ErrFenced) || v.newest() {
		v.w.violate("I-11", "%s failed at %s without a cause: %v", v.p.name, f.Stage, f.Cause)
	}
}

// finish checks that nothing is left in a controller when everything is done (I-12).
func (v *controllerView) finish() {
	s := v.stats()
	if n := s.BacklogJobs + s.DelayedJobs + s.InFlight + s.DirtyConfirms; n > 0 || s.MemoryBytes > 0 || s.BacklogBytes > 0 {
		v.w.violate("I-12", "%s is not empty at the end: %s", v.p.name, describe(*s))
	}
	if dead := v.w.ledger.dead(); v.newest() && s.DeadLetters != dead {
		v.w.violate("I-1", "%s counts %d dead letters at the end, there are %d", v.p.name, s.DeadLetters, dead)
	}
	v.intake.checkAccepted()
	for _, seq := range sortedKeys(v.w.ledger.bySeq) {
		ref := v.w.ledger.bySeq[seq].ref
		if _, ok := v.p.machine.Holds(ref); ok {
			v.w.violate("I-12", "%s still holds %s at the end", v.p.name, ref.MessageID)
		}
	}
}
