package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	// A run of delays is reported once it has this many and has lasted this long, so that a rate
	// limit which lets some jobs through is not.
	reportedDelays    = 10
	reportedDelaysFor = 10 * time.Second
)

// delayRun counts the delays that handlers have asked for since a job last succeeded. A delay uses no
// attempt and opens no breaker, so nothing else shows an app that answers every job with Retry-After.
type delayRun struct {
	count   int
	firstAt Now
	// endsAt is when the run is over unless another delay comes. Without it, the run would last
	// until the next success, which is hours away if the jobs are long.
	endsAt Now
	// seq and reason are those of the job that was delayed last.
	seq    int64
	reason string
}

// add counts a try of j that has just ended with a delay of wait.
func (r *delayRun) add(now Now, j *job, wait time.Duration) {
	if now >= r.endsAt {
		*r = delayRun{firstAt: now}
	}
	r.count++
	r.seq, r.reason = j.Seq, protocol.WithoutResponse(j.reason)
	took := now - j.sentAt // the next try may need as long to find the dependency down
	r.endsAt = now + wait + 2*took + reportedDelaysFor
}

// jobEnded ends the run if j has succeeded. So does any end of the job that was delayed last, because
// the others may have been cancelled with it.
func (r *delayRun) jobEnded(j *job) {
	if r.count > 0 && (j.succeeded() || j.Seq == r.seq) {
		*r = delayRun{}
	}
}

// report returns Stats.DelayReason.
func (r *delayRun) report(now Now) string {
	if r.count < reportedDelays || now-r.firstAt < reportedDelaysFor || now >= r.endsAt {
		return ""
	}
	return r.reason
}
