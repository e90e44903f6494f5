package delivery

import (
	"cmp"
	"slices"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

// oversizeRetry is how long a postponed job waits if no worker that can receive it becomes free.
const oversizeRetry = 10 * time.Minute

// oversizeJob is a job that was postponed because its payload was too large for every free worker.
type oversizeJob struct {
	job *job
	// sentAt and attempts tell this delay from a later back-off of the same job.
	sentAt   Now
	attempts int32
}

func (b *binding) payloadLimit() int { return cmp.Or(b.maxPayload, protocol.BasePayloadBytes) }

// receives reports whether the worker announced support for the size of the job's payload.
func (b *binding) receives(j *job) bool { return int(j.Size) <= b.payloadLimit() }

// receiverFor returns a worker that can receive the job, and has free demand or waits for a trial.
func (d *dispatcher) receiverFor(j *job) *binding {
	for _, b := range d.roster.ring {
		if (b.free > 0 || b.health().Paused()) && b.receives(j) {
			return b
		}
	}
	return nil
}

// postponeOversize sets a job aside at no cost in attempts, so that the jobs behind it go on.
func (d *dispatcher) postponeOversize(now Now, j *job) {
	d.jobs.setAside(j, now+oversizeRetry)
	d.oversize = append(d.oversize, oversizeJob{job: j, sentAt: j.sentAt, attempts: j.Attempts})
}

// releaseOversize returns the oldest postponed job to the backlog if a free worker can receive it.
func (d *dispatcher) releaseOversize() {
	if len(d.oversize) == 0 {
		return
	}
	d.oversize = slices.DeleteFunc(d.oversize, func(o oversizeJob) bool {
		return !o.job.Delayed() || o.job.sentAt != o.sentAt || o.job.Attempts != o.attempts ||
			o.job.cancel != notCancelled || !d.jobs.live(o.job)
	})
	if len(d.oversize) == 0 {
		return
	}
	if j := d.oversize[0].job; d.receiverFor(j) != nil {
		d.oversize = d.oversize[1:]
		d.jobs.backlog.Remove(j)
		d.jobs.requeue(j)
	}
}
