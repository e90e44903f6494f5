package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// env is what all parts of a Controller share: the configuration, the session, the timers and the
// actions of the current step. It holds no job, worker or producer endpoint.
type env struct {
	cfg    ControllerConfig
	random Random

	// Only the Controller changes the session, except that any part may call fail.
	phase   Phase
	session string
	epoch   queue.Epoch
	cursor  int64
	// hasFeatures is set once a queue.FeatureQueue has been loaded.
	hasFeatures bool
	// failureTasks is replaced, and never changed; see queue.Batch.
	failureTasks map[string]string
	// started is the wall time at Now 0; see ClockSet.
	started time.Time
	// now is the time of the latest event.
	now Now

	timers  timers
	todo    Todo
	lastOp  OpID
	dropped map[string]uint64

	throttled Throttled
}

func (e *env) emit(a Action)      { e.todo.Actions = append(e.todo.Actions, a) }
func (e *env) drop(reason string) { e.dropped[reason]++ }

func (e *env) toWorker(conn ConnID, m protocol.ToWorker)     { e.emit(ToWorker{conn, m}) }
func (e *env) toProducer(conn ConnID, m protocol.ToProducer) { e.emit(ToProducer{conn, m}) }

// wall returns the wall time of a monotonic one.
func (e *env) wall(at Now) time.Time { return e.started.Add(at) }

func (e *env) nextOp() OpID {
	e.lastOp++
	return e.lastOp
}

// finishOp reports whether a result answers the operation in flight, and clears inFlight if so.
func (e *env) finishOp(inFlight *OpID, answered OpID) bool {
	if answered == 0 || answered != *inFlight {
		e.drop("foreign-operation")
		return false
	}
	*inFlight = 0
	return true
}

// fail stops the Controller permanently. Only the first failure is reported (I-11).
func (e *env) fail(stage Stage, cause error) {
	if e.phase == PhaseFailed {
		return
	}
	e.phase = PhaseFailed
	e.emit(Failed{Stage: stage, Cause: cause})
}

// queueBackoff returns the wait after the nth failure in a row of a queue operation.
func (e *env) queueBackoff(n int) time.Duration {
	return backoff(e.random, e.cfg.QueueBackoff, maxBackoff, n)
}

// maxBackoff bounds every wait of the machines that has no bound of its own.
const maxBackoff = 30 * time.Second

// backoff returns the nth wait, n from 1: initial, doubled each time up to limit. The upper half of
// the wait is jitter.
func backoff(rnd Random, initial, limit time.Duration, n int) time.Duration {
	d := longestBackoff(initial, limit, n)
	return d/2 + time.Duration(float64(d-d/2)*rnd.Float64())
}

func longestBackoff(initial, limit time.Duration, n int) time.Duration {
	d := initial
	for ; n > 1 && d < limit; n-- {
		d *= 2
	}
	return min(d, limit)
}

// meanBackoffs returns the expected sum of the waits first to last, in nanoseconds.
func meanBackoffs(wait protocol.Backoff, first, last int) float64 {
	const meanShare = 0.75 // that the jitter leaves
	var sum float64
	for n := first; n <= last; n++ {
		d := longestBackoff(wait.Initial, wait.Max, n)
		if d == wait.Max {
			sum += float64(d) * float64(last-n+1)
			break
		}
		sum += float64(d)
	}
	return meanShare * sum
}

// slower is the idle back-off of every repeating timer.
func slower(d time.Duration) time.Duration { return min(d+d/2, max(d, maxBackoff)) }

// capabilities returns what the producer announces to workers, clients and the operator.
func (e *env) capabilities() protocol.Capabilities {
	if e.hasFeatures {
		return protocol.AllCapabilities
	}
	return 0
}
