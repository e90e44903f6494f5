package endpoint

import (
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
)

const (
	// clockCheckEvery bounds how often a busy loop compares the wall clock with its own.
	clockCheckEvery = 20 * time.Millisecond
	// clockTolerance is how far the two clocks may drift before the Controller is updated.
	clockTolerance = time.Millisecond
)

// wallClock is what the Controller knows about the wall clock.
type wallClock struct {
	start     time.Time // the wall time at the loop's time 0
	checkedAt delivery.Now
}

// checkClock tells the Controller if the wall clock was set, or went on while the machine slept.
func (p *Producer) checkClock() {
	if p.loop.last-p.wall.checkedAt < clockCheckEvery {
		return
	}
	p.wall.checkedAt = p.loop.last
	for range 2 { // a reading is wrong if the thread was preempted between the two clocks
		if p.loop.wallStart().Sub(p.wall.start).Abs() <= clockTolerance {
			return
		}
	}
	p.setClock()
}

func (p *Producer) setClock() {
	p.wall.start = p.loop.wallStart()
	p.step(delivery.ClockSet{Wall: p.wall.start.Add(p.loop.last)})
}

// wallStart returns the loop's time 0 according to the current wall clock.
func (l *loop) wallStart() time.Time { return l.clock.Now().Round(0).Add(-l.now()) }
