package delivery

import (
	"cmp"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/waits"
)

// oversizeRetry is how long a job that is too large for every free worker waits for one that can receive it.
const oversizeRetry = 10 * time.Minute

func (b *binding) payloadLimit() int { return cmp.Or(b.maxPayload, protocol.BasePayloadBytes) }

// receives reports whether the worker announced support for the size of the job's payload and checkpoint.
func (b *binding) receives(j *job) bool {
	if !j.hasLargeCheckpoint() {
		return int(j.Size) <= b.payloadLimit()
	}
	// No worker announces more than the largest payload.
	return b.level >= protocol.LargeCheckpointLevel && min(j.contentBytes(), protocol.MaxPayloadBytes) <= b.payloadLimit()
}

func (j *job) hasLargeCheckpoint() bool { return j.checkpointBytes > protocol.BaseCheckpointBytes }

func (j *job) contentBytes() int { return int(j.Size + j.checkpointBytes) }

// receiverFor returns a worker that can receive the job, and has free demand or waits for a trial.
func (d *dispatcher) receiverFor(j *job) *binding {
	for _, b := range d.roster.ring {
		if (b.free > 0 || b.health().Paused()) && b.receives(j) {
			return b
		}
	}
	return nil
}

// releaseOversize returns the oldest oversize job to the backlog if a free worker can receive it.
func (d *dispatcher) releaseOversize() {
	if j := d.jobs.oldestParked(waits.Oversize, (*job).Delayed); j != nil && d.receiverFor(j) != nil {
		d.jobs.withdraw(j)
		d.jobs.requeue(j)
	}
}
