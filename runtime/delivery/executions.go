package delivery

import (
	"cmp"
	"time"

	"github.com/workpulling/workpulling/runtime/delivery/internal/failures"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Executions counts ended runs of a handler, with any outcome, and sums their lengths.
type Executions struct {
	Count        uint64
	Microseconds uint64
	// Failed counts those of the runs that have failed.
	Failed uint64
	// RunningFor[i] counts the jobs that have been running for at least 2^i seconds.
	RunningFor [9]uint32
}

// recordExecution counts a settlement. If the worker names no duration, the time since the dispatch
// is an upper bound of it.
func recordExecution(now Now, r *failures.Revision, j *job, m *protocol.Settlement) {
	if m.Outcome == protocol.HandedBack || m.Outcome == protocol.Inadmissible {
		return
	}
	e := &r.Executions
	e.Count++
	e.Microseconds += uint64(max(0, cmp.Or(m.Duration, now-j.sentAt)).Microseconds())
	if m.Outcome == protocol.Nacked || m.Outcome == protocol.Abandoned {
		e.Failed++
	}
}

// executions returns Stats.Executions, and reuses the map that it is given. The counts are kept with
// the revisions because those outlast their workers, and are bounded in number.
func (c *Controller) executions(now Now, pools map[string]Executions) map[string]Executions {
	if pools == nil {
		pools = map[string]Executions{}
	}
	clear(pools)
	for r := range c.breakers.policy.Revisions() {
		sum := pools[r.Pool]
		sum.Count += r.Executions.Count
		sum.Microseconds += r.Executions.Microseconds
		sum.Failed += r.Executions.Failed
		pools[r.Pool] = sum
	}
	for _, b := range c.roster.ring {
		if b.bound > 0 {
			sum := pools[b.worker.Pool]
			sum.addRunning(now, b)
			pools[b.worker.Pool] = sum
		}
	}
	return pools
}

func (e *Executions) addRunning(now Now, b *binding) {
	for j := range b.runningJobs() {
		for i := 0; i < len(e.RunningFor) && now-j.startedAt >= time.Second<<i; i++ {
			e.RunningFor[i]++
		}
	}
}
