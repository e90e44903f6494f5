package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// Controller is the machine in the producer sidecar: it takes jobs from endpoints, keeps them in a
// WorkQueue and gives them to workers by their demand. It is not safe for concurrent use.
type Controller struct {
	// The Controller routes events to these parts. Each part uses only parts that are listed before
	// it, and none refers to the Controller.
	*env
	tickets    *tickets
	jobs       *jobTable
	pacer      *pacer
	roster     *roster
	pods       *podRegistry
	loader     *loader
	writes     *writeBatcher
	members    *memberList
	ownership  *ownership
	causes     *causeWaiter
	intake     *intake
	barrier    *recoveryBarrier
	table      *taskTable
	limiter    *taskLimiter
	hung       *hungHandlers
	classifier *classifier
	regression *regressionGuard
	breakers   *breakers
	bindings   *bindingSet
	fetcher    *fetcher
	once       *onceGuard
	dispatcher *dispatcher
	settler    *settler
	recovery   *recovery
	streams    *workerStreams

	namedKeys keyExamples // see TroubledKeys

	accepted uint64   // see Stats
	took     bool     // an event since the last Act
	acted    bool     // todo is of the last Act
	single   []Action // what Step has returned last
}

// NewController returns a Controller that waits for Start. Invalid values in cfg take their
// default.
func NewController(cfg ControllerConfig, rnd Random) *Controller {
	e := &env{cfg: cfg.WithDefaults(), random: rnd, phase: PhaseLoading, timers: newTimers(), dropped: map[string]uint64{}}
	e.started = time.Unix(0, 0)
	c := &Controller{
		env: e, tickets: &tickets{}, jobs: newJobTable(e), roster: newRoster(), pods: newPodRegistry(e),
		loader: newLoader(e), writes: newWriteBatcher(e), members: &memberList{env: e, retryAt: newDeadline()},
	}
	c.roster.setDispatch(e.cfg.Dispatch)
	c.pacer = &pacer{env: e, jobs: c.jobs}
	c.ownership = &ownership{env: e, roster: c.roster, members: c.members, wake: newDeadline()}
	c.causes = newCauseWaiter(e, c.writes, c.members)
	c.intake = newIntake(e, c.jobs, c.writes)
	c.barrier = newRecoveryBarrier(e, c.jobs, c.members)
	c.table = &taskTable{}
	c.limiter = &taskLimiter{env: e, jobs: c.jobs, barrier: c.barrier, byName: map[string]*limitedTask{}, rateTimer: newDeadline()}
	c.hung = &hungHandlers{env: e, jobs: c.jobs, pacer: c.pacer, members: c.members, limiter: c.limiter}
	c.classifier = &classifier{env: e, jobs: c.jobs, roster: c.roster, barrier: c.barrier, limiter: c.limiter, wake: newDeadline()}
	c.regression = &regressionGuard{env: e, members: c.members, tickets: c.tickets}
	c.breakers = newBreakers(e, c.jobs, c.pacer, c.hung, c.roster)
	c.bindings = &bindingSet{
		env: e, jobs: c.jobs, roster: c.roster, pacer: c.pacer, breakers: c.breakers, pods: c.pods, members: c.members,
		tickets: c.tickets, ownership: c.ownership, table: c.table,
	}
	c.fetcher = newFetcher(e, c.jobs, c.writes, c.members, c.bindings)
	c.once = &onceGuard{env: e, jobs: c.jobs, writes: c.writes, barrier: c.barrier, table: c.table, bindings: c.bindings}
	c.dispatcher = &dispatcher{
		env: e, jobs: c.jobs, roster: c.roster, breakers: c.breakers, bindings: c.bindings,
		pacer: c.pacer, barrier: c.barrier, enabled: true, recallTimer: newDeadline(), rateTimer: newDeadline(),
		limiter: c.limiter, classifier: c.classifier, once: c.once,
	}
	c.settler = &settler{
		env: e, jobs: c.jobs, writes: c.writes, intake: c.intake, breakers: c.breakers,
		bindings: c.bindings, fetcher: c.fetcher, pacer: c.pacer, causes: c.causes,
		barrier: c.barrier, replacing: map[*job]*replacement{}, replacedLetters: map[int64]*replacement{},
		formerLetters: map[int64]bool{}, limiter: c.limiter, hung: c.hung, once: c.once,
	}
	c.intake.beginReplacement = c.settler.beginReplacement
	c.recovery = &recovery{
		env: e, tickets: c.tickets, jobs: c.jobs, writes: c.writes, bindings: c.bindings, settler: c.settler,
	}
	c.streams = &workerStreams{
		env: e, roster: c.roster, pods: c.pods, bindings: c.bindings, fetcher: c.fetcher,
		settler: c.settler, recovery: c.recovery, barrier: c.barrier, regression: c.regression,
		conns: map[ConnID]*workerConn{}, departed: departed{at: map[protocol.Incarnation]Now{}},
	}
	return c
}

// Step is Take and Act in one call, and returns one action for each thing that the host must do, in
// order. The slice is valid until the next Step; the messages in it stay valid.
func (c *Controller) Step(now Now, ev Event) []Action {
	c.Take(now, ev)
	todo := c.Act(now)
	clear(c.single)
	c.single = todo.appendTo(c.single[:0])
	return c.single
}

// Take applies one event. Act must follow, and can do so once for all events that arrived together,
// which gives fewer messages and larger batches.
func (c *Controller) Take(now Now, ev Event) {
	if c.takes() {
		c.now = now
		c.ownership.recall(now)
		c.handle(now, ev)
	}
}

// TakeProduced is Take for a ProducerMessage with a Produced, without allocating the event.
func (c *Controller) TakeProduced(now Now, conn ConnID, m *protocol.Produced, digest queue.Digest) {
	if !c.takes() {
		return
	}
	if e := c.intake.sender(conn); e != nil {
		c.intake.produced(now, e, *m, digest)
	}
}

// TakeStoredAck is TakeProduced for a StoredAck.
func (c *Controller) TakeStoredAck(conn ConnID, m *protocol.StoredAck) {
	if !c.takes() {
		return
	}
	if e := c.intake.sender(conn); e != nil {
		c.intake.storedAck(e, *m)
	}
}

// GrantToUnblock gives an endpoint one token beyond the backlog's bounds, if it is for a failure job, or for
// one that replaces the dead letter of a strict key. The jobs behind that letter may be what fills the backlog.
// If it returns true, Act must follow, and the endpoint must use the token for that job.
func (c *Controller) GrantToUnblock(now Now, conn ConnID, job protocol.Job, r *protocol.Replacement) bool {
	in := c.intake
	e := c.intake.endpoints[conn]
	if e == nil || c.phase != PhaseRunning || !in.hasFeatures {
		return false
	}
	unblocks := protocol.IsFailureJob(job.MessageID) || c.replacesBlockingLetter(job, r)
	if !unblocks || e.room() <= 0 || c.writes.withholdsCredit() || !c.takes() {
		return false
	}
	in.credit.grantTo(now, e, 1)
	in.credit.announceGrants()
	return true
}

// replacesBlockingLetter is false for a job that would be refused, because that would leave its token to any other.
func (c *Controller) replacesBlockingLetter(job protocol.Job, r *protocol.Replacement) bool {
	if !c.cfg.StrictKeys || !unblocksKey(r) {
		return false
	}
	earlier := c.jobs.find(queue.JobRef{MessageID: job.MessageID, StoreSeq: r.StoreSeq})
	return c.intake.open && job.Validate(c.cfg.MaxPayloadBytes) == nil && c.settler.mustWait(earlier, r) == ""
}

// takes prepares for an event; false means that this incarnation has ended.
func (c *Controller) takes() bool {
	if c.acted {
		c.todo.reset()
		c.acted = false
	}
	if c.phase == PhaseFailed {
		return false
	}
	c.took = true
	return true
}

// Act returns what the host must do after the events taken. The result is valid until the next
// Take; the messages in it stay valid.
func (c *Controller) Act(now Now) *Todo {
	if !c.took { // nothing happens after the end
		c.todo.reset()
		return &c.todo
	}
	c.now = now
	c.ownership.recall(now)
	c.timers.run(now)
	c.pump(now)
	c.took = false
	c.acted = true
	return &c.todo
}

// NextDeadline returns when the host must send a Tick at the latest, or false if no timer is set.
func (c *Controller) NextDeadline() (Now, bool) {
	if c.phase == PhaseFailed {
		return 0, false
	}
	return c.timers.next()
}

// pump does whatever the events made possible. Each part is cheap when nothing has changed.
func (c *Controller) pump(now Now) {
	if c.phase == PhaseRunning {
		if len(c.barrier.awaited) == 0 {
			c.settler.endUnclaimed()
			c.hung.releaseEnded()
		}
		c.settler.sendRecorded(now)
		c.jobs.releaseWithheld(now, c.breakers.policy)
		c.jobs.releaseDelayed(now)
		c.expire()
		c.settler.supersedeLetters()
		c.limitTasks(now)
		c.pacer.detectLongJobs(now, c.roster)
		c.breakers.policy.Advance(now)
		c.dispatcher.dispatchRequested(now)
		c.dispatcher.dispatchProbes(now)
		c.dispatcher.dispatch(now)
		c.dispatcher.dispatchSamples(now)
		c.dispatcher.recall(now)
		c.settler.endSpent()
		c.fetcher.prefetch(c.roster.len(), c.dispatcher.payloadsWanted())
		c.write()
		if c.intake.wantsCredit() {
			c.intake.grant(now, c.jobs.backlog.Counts(), c.dispatcher.demand(now), c.dispatcher.sampleRoom(now))
		}
		c.ownership.ask(now)
		c.jobs.armTimers(now)
		c.limiter.endStep(now)
		c.breakers.armTimer(now)
	}
	c.bindings.flush()
}

// limitTasks applies the latest table of tasks, and tells the backlog which tasks may start a job.
func (c *Controller) limitTasks(now Now) {
	if c.table.outdated() || c.hung.changed {
		c.hung.changed = false
		c.table.merge(c.limiter.hasJobs, c.hung)
		c.failureTasks = failureTasksOf(c.table.merged)
		if c.limiter.update(c.table) {
			c.classifier.restart()
		}
		c.hung.followTasks()
	}
	c.classifier.advance(now)
	c.limiter.refresh(now)
}

// maxExpiring is how many ends may wait for a write before expired jobs wait too, packed as they are.
const maxExpiring = 4096

// expire makes dead letters of the jobs that did not start in time, and cancels the superseded ones.
func (c *Controller) expire() {
	if c.settler.settling >= maxExpiring {
		return
	}
	room := max(c.fetcher.freeMemory(), c.cfg.MemoryBytes/overdraftShare) // for the reads that find their ids
	for _, j := range c.jobs.backlog.Expired(min(room, fetchBytes)) {
		superseded := c.jobs.backlog.Superseded(j)
		c.jobs.discard(j)
		if superseded {
			c.settler.supersede(j)
		} else {
			c.settler.expire(j)
		}
	}
}

func (c *Controller) handle(now Now, ev Event) {
	switch ev := ev.(type) {
	case Tick: // Act runs the timers that are due
	case WorkerMessage:
		c.streams.workerMessage(now, ev)
	case ProducerMessage:
		c.intake.producerMessage(now, ev)
	case Applied:
		c.applied(now, ev)
	case JobsRead:
		if c.classifier.answered(now, ev) {
			return
		}
		if j, damaged := c.fetcher.answered(now, ev); j != nil {
			c.settler.deadLetterDamaged(now, j, damaged)
		}
	case OwnershipChecked:
		c.ownership.answered(ev)
	case Start:
		c.ownership.shared = ev.Shared
		c.barrier.discoverableAt = now + ev.DiscoverableIn
		c.loader.start()
	case Loaded:
		c.loaded(now, ev)
	case ProducerAttached:
		c.intake.attach(ev)
	case ProducerDetached:
		c.intake.detach(ev.Conn)
	case WorkerConnected:
		c.streams.connect(now, ev)
	case WorkerSending:
		c.streams.noteSending(now, ev)
	case WorkerDisconnected:
		c.streams.disconnect(now, ev.Conn)
	case WorkerGone:
		c.streams.workerGone(now, ev)
	case WorkerTerminating:
		c.streams.workerTerminating(now, ev.PodUID)
	case Paused:
		c.streams.extendDeadlines(now, ev.For)
		c.barrier.prolong(now, ev.For)
	case ClockSet:
		step := ev.Wall.Round(0).Sub(c.wall(now))
		c.ownership.age(step)
		c.settler.followClock(step)
		c.started = ev.Wall.Round(0).Add(-now)
		c.jobs.configure()
	case QueueAnswers:
		c.loader.retryNow(now)
		c.writes.retryNow(now)
		c.fetcher.retryNow(now)
		c.members.retryNow(now)
		c.regression.checkAfterOutage()
	case WatermarkSeen:
		c.regression.watermarkSeen(ev)
	case QueueHasRoom:
		c.writes.clearFull()
	case Reconfigure:
		c.cfg = ev.Config.WithDefaults()
		c.jobs.configure()
		c.regression.reconfigure()
		c.roster.setDispatch(c.cfg.Dispatch)
		c.breakers.reconfigure(now)
		c.streams.reconfigure(now)
	case SetIntake:
		c.intake.open = ev.Open
		c.dispatcher.enabled = ev.Dispatch
		if !ev.Open { // the host may be about to stop
			c.causes.releaseAll()
		}
	case SuspendTasks:
		c.table.suspend(ev.Names)
	case WorkersExplained:
		c.causes.explain(now, ev)
	case ClaimsResolved:
		for _, ref := range ev.Confirmed {
			c.recovery.deadLetterGone(now, ref)
		}
		c.recovery.claimsResolved(now, ev)
		c.streams.tellResolved(ev)
	case CancelRequested:
		c.settler.cancel(now, ev)
	case RunNowRequested:
		c.settler.runNow(now, ev)
	case Redriven:
		if ev.Epoch == c.epoch { // otherwise a load has seen the job, or what became of it since
			c.recovery.redriven(now, ev.Row)
		}
	case Dropped:
		if ev.Epoch == c.epoch && !c.settler.deferDrop(ev.Ref.StoreSeq) {
			c.settler.uncountDeadLetter(ev.Ref.StoreSeq)
			c.recovery.deadLetterGone(now, ev.Ref)
			c.settler.cancelled += uint64(oneIf(ev.Superseded))
		}
	}
}
