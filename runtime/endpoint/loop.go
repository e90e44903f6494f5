package endpoint

import (
	"context"
	"fmt"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/utils/clock"

	"github.com/workpulling/workpulling/runtime/delivery"
)

const (
	// inboxDepth bounds the queued closures. At the limit, streams and callers block, which provides
	// back-pressure.
	inboxDepth = 1024
	// burst is how many closures a goroutine runs before it returns to its own work.
	burst = 64
	// minSleep keeps a machine that is always due from spinning.
	minSleep = time.Millisecond
)

// machine is the state machine that a loop drives.
type machine interface {
	// deadline returns when tick is next due.
	deadline() (delivery.Now, bool)
	tick()
	// flush is called after each batch of closures, for work that is cheaper in bulk.
	flush()
	// paused reports that this process was paused for longer than pauseThreshold.
	paused(time.Duration)
	pauseThreshold() time.Duration
}

// pauseThreshold returns the gap above which a process counts as paused. A pause restarts all
// deadlines, so with a short heartbeat alone, ordinary delays would keep a dead peer alive.
func pauseThreshold(heartbeat, deadline time.Duration) time.Duration {
	return max(heartbeat, min(deadline/5, time.Second), minSleep)
}

// loop runs closures one at a time and keeps a state machine's timers. If the machine is idle, the
// goroutine that posts a closure may run it, because a switch of goroutines costs more than most
// steps. All closures pass through one queue, which keeps their order.
type loop struct {
	clock clock.Clock
	start time.Time
	done  chan struct{} // closed when the loop has ended
	wake  chan struct{} // signals run to check the queue

	// Owned by the driver, which is the goroutine that currently runs the closures.
	last delivery.Now
	m    machine

	mu       sync.Mutex // guards all below
	queue    []func()
	spare    []func()
	driven   bool // there is a driver; also true before and after run, to keep drivers out
	ended    bool
	stopping bool          // the loop is about to end, and only run may drive
	room     chan struct{} // closed when there is room in the queue; nil while nobody waits for it
	timer    clock.Timer
	firesAt  delivery.Now // when timer fires, 0 if it is not armed
}

func newLoop(c clock.Clock) *loop {
	return &loop{clock: c, start: c.Now(), done: make(chan struct{}), wake: make(chan struct{}, 1), driven: true}
}

// now returns the monotonic time since the loop was created.
func (l *loop) now() delivery.Now { return l.clock.Since(l.start) }

// post hands a closure to the loop; false means that the loop has ended and the closure will not run.
func (l *loop) post(f func()) bool { return l.put(nil, f, false) }

// do is like post, but runs the closure on the calling goroutine if the loop is idle. It suits
// callers that would block next anyway. The caller must hold no lock that the machine's actions
// take.
func (l *loop) do(f func()) bool { return l.put(nil, f, true) }

// doUnless is do for a caller that gives up when stop is closed, which also returns false.
func (l *loop) doUnless(stop <-chan struct{}, f func()) bool { return l.put(stop, f, true) }

func (l *loop) put(stop <-chan struct{}, f func(), inline bool) bool {
	l.mu.Lock()
	for !l.ended && len(l.queue) >= inboxDepth {
		if l.room == nil {
			l.room = make(chan struct{})
		}
		room := l.room
		l.mu.Unlock()
		select {
		case <-room:
		case <-l.done:
		case <-stop:
			return false
		}
		l.mu.Lock()
	}
	if l.ended {
		l.mu.Unlock()
		return false
	}
	l.queue = append(l.queue, f)
	switch {
	case l.driven: // the current driver runs it
	case inline && !l.stopping:
		l.driven = true
		l.mu.Unlock()
		l.drive()
		return true
	default:
		l.wakeUp()
	}
	l.mu.Unlock()
	return true
}

// wakeUp makes run check the queue.
func (l *loop) wakeUp() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// call runs f on the loop and waits for it. After an error, f has not run and never will, so the
// caller may always read what f writes.
func (l *loop) call(ctx context.Context, f func()) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	ran := make(chan struct{})
	var claimed atomic.Bool // by the loop to run f, or by the caller to give up
	run := func() {
		if claimed.CompareAndSwap(false, true) {
			f()
			close(ran)
		}
	}
	if !l.doUnless(ctx.Done(), run) {
		if err := ctx.Err(); err != nil {
			return err
		}
		return ErrUnavailable
	}
	err := ErrUnavailable
	select {
	case <-ran:
	case <-l.done:
	case <-ctx.Done():
		err = ctx.Err()
	}
	if claimed.CompareAndSwap(false, true) {
		return err
	}
	<-ran
	return nil
}

// begin makes the caller the driver of m. No closure runs until it calls run.
func (l *loop) begin(m machine) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.m, l.last, l.timer = m, l.now(), l.clock.NewTimer(0)
}

// run drives the machine until ctx has ended and stop returns true. Once ctx has ended, it calls stop
// after every wake-up.
func (l *loop) run(ctx context.Context, stop func() bool) {
	defer close(l.done)
	defer l.timer.Stop()
	l.drive()
	ended := ctx.Done()
	for {
		select {
		case <-ended:
			ended = nil
			l.markStopping()
		case <-l.wake:
		case <-l.timer.C():
			l.timerFired()
		}
		if !l.claim() {
			continue // the goroutine that drives sets the timer
		}
		l.drive()
		if ctx.Err() != nil && l.finish(stop) {
			return
		}
	}
}

func (l *loop) markStopping() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.stopping = true
}

func (l *loop) timerFired() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.firesAt = 0
}

// claim makes the caller the machine's driver, unless it has one.
func (l *loop) claim() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.driven {
		return false
	}
	l.driven = true
	return true
}

// finish ends the loop if it has no driver and stop returns true, and reports whether it did.
func (l *loop) finish(stop func() bool) bool {
	if !l.claim() {
		return false
	}
	if !stop() {
		l.drive()
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	return true
}

// drive runs the queued closures and due timers, and then releases the machine. After a burst it
// leaves the remaining closures to run.
func (l *loop) drive() {
	defer l.crashOnPanic()
	for ran := 0; ran < burst; {
		l.advanceClock()
		taken := l.take()
		for i, f := range taken {
			f()
			taken[i] = nil
		}
		ran += len(taken)
		l.m.flush()
		if l.release(l.runTimers()) {
			return
		}
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.driven = false
	l.wakeUp()
}

// crashOnPanic ends the process after a panic in the machine, even if the caller would recover, as an HTTP
// server does. A machine must not continue after half a step.
func (l *loop) crashOnPanic() {
	if cause := recover(); cause != nil {
		go panic(fmt.Sprintf("%v\n%s", cause, debug.Stack()))
		select {}
	}
}

// take empties the queue. The returned slice is valid until the next take.
func (l *loop) take() []func() {
	l.mu.Lock()
	defer l.mu.Unlock()
	taken := l.queue
	l.queue, l.spare = l.spare[:0], taken
	if l.room != nil {
		close(l.room)
		l.room = nil
	}
	return taken
}

// release gives up driving, unless more was queued. It resets the timer only if that would fire too
// late: firing early costs one wake-up, whereas a reset would cost time at every event.
func (l *loop) release(sleep time.Duration) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) > 0 {
		return false
	}
	if l.stopping {
		sleep = minSleep // not every reason to end is an event, so a stopping loop polls
	}
	if at := l.last + sleep; l.firesAt == 0 || at < l.firesAt {
		l.firesAt = at
		l.timer.Reset(sleep)
	}
	l.driven = false
	return true
}

// advanceClock reads the clock, and reports a pause of the process before any deadline is checked.
func (l *loop) advanceClock() {
	now := l.now()
	gap := now - l.last
	l.last = now
	if gap > l.m.pauseThreshold() {
		l.m.paused(gap)
	}
}

// runTimers calls tick if it is due, and returns how long the loop may sleep. That is at most half
// the pause threshold, so that a pause can be distinguished from sleep.
func (l *loop) runTimers() time.Duration {
	longest := max(l.m.pauseThreshold()/2, minSleep)
	at, ok := l.m.deadline()
	if ok && at <= l.last {
		l.m.tick()
		l.m.flush()
		at, ok = l.m.deadline()
	}
	if !ok {
		return longest
	}
	return min(max(at-l.last, minSleep), longest)
}
