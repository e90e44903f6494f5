package delivery

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

func TestATicketOfTheLastReleaseStaysValid(t *testing.T) {
	issued, _ := hex.DecodeString("945f59c9c5d4f4fd04c58a5ffa9c0dda")
	var keyed tickets
	keyed.rekey(queue.Secret{1})
	in, proven := keyed.prove("pod", protocol.Claim{StoreSeq: 7, MessageID: "job", Attempt: 2, Ticket: protocol.Ticket(issued)})
	if !proven || in != 0 {
		t.Errorf("proven: %t, in life %d", proven, in)
	}
}

// redriveDuringATry returns a worker that still runs a job which has become a dead letter and was
// redriven. The producer has restarted since, so only the queue knows that.
func redriveDuringATry(t *testing.T) (*world, *testWorker) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 1 })
	a := w.worker("a", nil)
	w.submit(w.producer(10), "", 1)
	w.advance(time.Second)
	a.dead = true
	w.advance(20 * time.Second)
	w.step(w.redrive(w.settled[0].Ref))
	w.restart()
	a.dead = false
	return w, a
}

func TestOnlyASuccessFromBeforeARedriveCountsAfterARestart(t *testing.T) {
	for _, tc := range []struct {
		name              string
		outcome           protocol.Outcome
		readoptions       int
		starts, confirmed int
	}{
		{name: "rejection", outcome: protocol.Rejected, starts: 2},
		{name: "failure", outcome: protocol.Nacked, starts: 2},
		{name: "rejection after a second adoption", outcome: protocol.Rejected, readoptions: 1, starts: 2},
		{name: "success", outcome: protocol.Confirmed, starts: 1, confirmed: 1},
	} {
		t.Run(tc.name, func(t *testing.T) {
			w, a := redriveDuringATry(t)
			a.connect()
			for range tc.readoptions {
				w.restart()
				a.connect()
			}
			w.equal("adopted", w.ctl.Stats().Adopted, 1)
			a.finish("1", tc.outcome)
			w.advance(5 * time.Second)
			stats := w.ctl.Stats()
			w.equal("starts, confirmed and dead letters", []int{len(a.starts), int(stats.Confirmed), int(stats.DeadLetters)}, []int{tc.starts, tc.confirmed, 0})
			w.equal("failures", stats.Nacked, 0)
		})
	}
}

func TestALostTryFromBeforeARedriveUsesNoAttempt(t *testing.T) {
	w, a := redriveDuringATry(t)
	a.dead = true
	lost := HoldClaims{Claims: []protocol.Claim{claimOf(a.starts[0], protocol.ClaimLost)}}
	again := w.incarnation("a", "second boot", nil, lost, OrphansGone{})
	w.advance(time.Minute)
	w.equal("starts and dead letters", []int{len(again.starts), int(w.ctl.Stats().DeadLetters)}, []int{1, 0})
	w.equal("attempts", w.job("1").Attempts, 0)
}

func TestARejectionAfterARedriveCountsAfterARestart(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", nil)
	w.submit(w.producer(10), "", 1)
	a.finish("1", protocol.Rejected)
	w.advance(time.Second)
	w.step(w.redrive(w.settled[0].Ref))
	w.advance(time.Second)
	w.restart()
	a.connect()
	a.finish("1", protocol.Rejected)
	w.advance(5 * time.Second)
	w.equal("starts and dead letters", []int{len(a.starts), int(w.ctl.Stats().DeadLetters)}, []int{2, 1})
}
