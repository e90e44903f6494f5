package delivery

import (
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

const (
	// reportDelaysAfter keeps a rate limit that lets some jobs through from being reported.
	reportDelaysAfter = 30 * time.Second
	// delayGrace is how long a job that is due may take to start and to be delayed again.
	delayGrace = 10 * time.Second
)

// delayRun follows the delays that handlers have asked for since a job last succeeded. A delay uses no
// attempt and opens no breaker, so nothing else shows an app that answers every job with Retry-After.
type delayRun struct {
	firstAt Now
	// The run is over at endsAt unless another delay comes. It would otherwise last until the next
	// success, which is hours away if the jobs are long. It is not reported beyond reportUntil.
	reportUntil, endsAt Now
	// seq and reason are those of the job that was delayed last.
	seq    int64
	reason string
}

// add notes a try of j that has just ended with a delay of wait.
func (r *delayRun) add(now Now, j *job, wait time.Duration) {
	first := now >= r.endsAt
	took := now - j.sentAt // the next try may need as long to find the dependency down
	r.endsAt = now + wait + 2*took + delayGrace
	r.reportUntil, r.seq, r.reason = r.endsAt, j.Seq, protocol.WithoutResponse(j.reason)
	if first { // one delay says nothing about the next try
		r.firstAt, r.reportUntil = now, now+wait
	}
}

// jobEnded ends the run if j has succeeded. So does any end of the job that was delayed last, because
// the others may have been cancelled with it.
func (r *delayRun) jobEnded(j *job) {
	if j.succeeded() || j.Seq == r.seq {
		*r = delayRun{}
	}
}

// report returns Stats.DelayReason.
func (r *delayRun) report(now Now) string {
	if now-r.firstAt < reportDelaysAfter || now >= r.reportUntil {
		return ""
	}
	return r.reason
}
