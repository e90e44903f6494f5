package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// WorkerActivity is what a bound worker does for the flow.
type WorkerActivity struct {
	Worker Worker
	// Slots is the worker's concurrency. Busy slots run a job of this flow, and Idle ones could start one.
	Slots, Busy, Idle   int
	Connected, Draining bool
	// Jobs are the running jobs, in the order of their dispatch. The list can be shorter than Busy.
	Jobs []RunningJob
}

// RunningJob is a job that a worker has started.
type RunningJob struct {
	Ref queue.JobRef
	// Type is empty for the default type, and for a job that an earlier producer dispatched.
	Type string
	// Held is how long ago the job was dispatched.
	Held time.Duration
	// Running is how long ago the worker reported its start. It leaves out the time as a prefetched job.
	Running time.Duration
	// Progress is what the attempt last reported, if anything.
	Progress protocol.Progress
}

// Activity describes every bound worker, and shares maxJobs running jobs among them. Its cost does
// not depend on the backlog.
func (c *Controller) Activity(now Now, maxJobs int) []WorkerActivity {
	workers := make([]WorkerActivity, len(c.roster.ring))
	for i, b := range c.roster.ring {
		_, waiting := b.waitingJobs(b.bound)
		w := WorkerActivity{Worker: b.worker, Busy: b.bound - waiting, Connected: b.conn != nil, Draining: b.draining}
		if w.Slots = max(b.reported.Total, w.Busy); b.open() && !b.health().Paused() {
			w.Idle = max(0, b.usableSlots()-w.Busy)
		}
		listed := min(w.Busy, max(1, maxJobs/len(workers)))
		for seq := b.slots.First(); seq <= b.current && len(w.Jobs) < listed; seq++ {
			j := b.slots.At(seq)
			if j == nil || j.place != bound {
				continue
			}
			running := RunningJob{Ref: j.Ref(), Held: now - j.sentAt, Running: now - j.startedAt}
			running.Type, _ = j.taskName()
			if r := b.reports[seq]; r != nil {
				running.Progress = r.progress
			}
			w.Jobs = append(w.Jobs, running)
		}
		workers[i] = w
	}
	return workers
}
