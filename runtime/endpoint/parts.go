package endpoint

import (
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sync/semaphore"
	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/runtime/batches"
	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// controllerState is what the parts of a Producer see of its Controller. They use the other fields
// only on the loop.
type controllerState struct {
	loop         *loop
	controller   *delivery.Controller // set before the loop runs a closure
	failure      *delivery.Failed     // nil unless the flow is halted
	queueChanged signal               // raised by each write and load
}

// live reports whether the Controller has not failed.
func (c *controllerState) live() bool { return c.failure == nil }

// maintenance is what each background task of a Producer needs.
type maintenance struct {
	queue    *flowQueue
	clock    clock.Clock
	log      logr.Logger
	interval time.Duration
}

// sweepRounds is how many rounds of compaction pass between two searches for old batches.
const sweepRounds = 6

// buildParts creates the background tasks and the handlers of job operations.
func (p *Producer) buildParts() {
	o, state := &p.options, &p.controllerState
	m := maintenance{queue: p.queue, clock: o.Clock, log: o.Log, interval: o.CompactEvery}
	p.queue.damage = damageWatcher{maintenance: m, loaded: make(chan struct{}, 1)}
	p.queue.window = &windowKeeper{maintenance: m}
	p.queue.window.configure(o.Config)
	p.queue.batches = batches.New(batches.Options{
		Queue: p.queue, Epoch: p.queue.currentEpoch, Storing: p.storing, OnCallbacks: p.wakeCallbacks, RunNow: p.RunNow,
		Cancel: p.deadLetters.cancelInAnyState, Window: p.queue.window.current, SweepEvery: sweepRounds * o.CompactEvery, Clock: o.Clock, Log: o.Log,
	})
	p.queue.tasks = newTaskRecorder(m)
	p.history.Store(new(o.Config.History))
	p.compactor = compactor{maintenance: m, results: &p.results, onRegressed: p.QueueAnswers}
	p.orphans = orphanTracker{maintenance: m, minAge: o.OrphanAge, countEvery: o.OrphansEvery}
	p.room = roomWatcher{maintenance: m, controllerState: state, step: p.step}
	p.results = resultKeeper{maintenance: m, bounds: o.Results, trim: make(chan struct{}, 1)}
	p.queries = jobQueries{controllerState: state, queue: p.queue, results: &p.results, searching: semaphore.NewWeighted(1)}
	p.requests = jobRequests{jobQueries: &p.queries, step: p.step}
	p.unique.locks = map[protocol.KeyHash]*nameLock{}
	p.ownerRead = newSharedRead[queue.Owner]()
	p.table = tableKeeper{maintenance: m, changed: make(chan struct{}, 1)}
	p.failureJobs = failureJobs{
		maintenance: m, controllerState: state, submit: p.submitChecked, drop: p.deadLetters.drop, onRemoved: p.wakeCallbacks,
		wake: make(chan struct{}, 1), busy: make(chan struct{}, 1),
	}
	p.deadLetters = deadLetters{
		controllerState: state, step: p.step, queue: p.queue, executor: p.executor, noteOutcomes: p.noteOutcomes, failureJobs: &p.failureJobs,
		requests: &p.requests, supersessions: semaphore.NewWeighted(concurrentSupersessions),
		deciding: map[queue.JobRef]bool{}, uncertain: map[confirmationKey]bool{},
	}
}
