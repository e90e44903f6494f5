package simulation

import (
	"time"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/queue"
)

// acceptDelay is how long an accept may wait while the queue is idle.
const acceptDelay = 10 * time.Millisecond

// batchView is the part of a controllerView that checks when writes are sent.
type batchView struct {
	accepts    map[queue.JobRef]delivery.Now // heard, and in no batch yet
	answeredAt delivery.Now                  // of the latest batch
	retrying   bool                          // the latest stores or accepts failed
	closed     bool                          // the intake
}

// checkUnwritten checks a Controller whose queue is healthy and idle: no store waits, and an accept
// waits only briefly, and only while the intake is open.
func (v *controllerView) checkUnwritten() {
	if v.applying != 0 || !v.calm || v.retrying {
		return
	}
	for _, ep := range v.endpoints {
		if ep.storing() > 0 {
			v.w.violate("batch", "%s lets a store wait while its queue is idle", v.p.name)
			return
		}
	}
	for _, heard := range v.accepts {
		if v.closed || v.clock()-max(heard, v.answeredAt) > acceptDelay {
			v.w.violate("batch", "%s lets an accept wait too long", v.p.name)
			return
		}
	}
	if len(v.accepts) > 0 {
		v.w.meet(metAcceptWaited)
	}
}
