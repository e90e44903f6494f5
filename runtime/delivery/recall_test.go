package delivery

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestNoJobWaitsLongBesideAFreeSlot(t *testing.T) {
	for seed := range uint64(21) {
		rng := rand.New(rand.NewPCG(seed, 0))
		slots, dispatch := 1+rng.IntN(4), dispatches[int(seed)%len(dispatches)]
		p := newAppPool(t, 2+rng.IntN(4), func(c *ControllerConfig) { c.Dispatch = dispatch }, concurrency(slots))
		wasted := map[*testWorker]time.Duration{}
		for step := range 2000 {
			p.took = time.Duration(rng.ExpFloat64() * float64(time.Second))
			if step%500 == 0 {
				p.add(fmt.Sprintf("good%d-", step), rng.IntN(40))
			}
			starts := map[*testWorker]int{}
			for _, tw := range p.workers {
				starts[tw] = len(tw.starts)
			}
			p.runFor(appStep)
			unstarted := int(p.ctl.cursor) - p.calls
			for _, tw := range p.workers {
				if unstarted == 0 || len(tw.running) == slots || len(tw.starts) > starts[tw] {
					wasted[tw] = 0
				} else if wasted[tw] += appStep; wasted[tw] > 250*time.Millisecond {
					t.Fatalf("seed %d at %v: %s has a free slot while %d jobs wait", seed, p.now, tw.name, unstarted)
				}
			}
		}
	}
}

func TestRestartedSidecarGetsNoJobItCannotStart(t *testing.T) {
	w := newWorld(t, nil)
	w.incarnation("a", "boot-2", nil, HoldClaims{Claims: []protocol.Claim{lostClaim("left", 99)}})
	w.worker("b", nil).serve(confirmAll)
	w.submit(w.producer(10), "", 6)
	w.equal("confirmed", w.ctl.Stats().Confirmed, 6)
}

// withoutSlots removes what an older worker does not send and an older controller does not read.
func withoutSlots(tw *testWorker, message protocol.FromWorker) bool {
	switch m := message.(type) {
	case protocol.Request:
		m.Slots = protocol.Slots{}
		message = m
	case protocol.Ack:
		m.Slots = protocol.Slots{}
		message = m
	case protocol.Heartbeat:
		m.Slots = protocol.Slots{}
		message = m
	}
	tw.w.later(func() { tw.w.step(WorkerMessage{tw.conn, message}) })
	return false
}

func TestJobsLeaveBusyAndHungWorkersThatReportNoSlots(t *testing.T) {
	w := newWorld(t, nil)
	w.fromWorker = withoutSlots
	w.worker("a", func(c *ConsumerConfig) { c.HandlerTimeout = time.Second })
	source := w.producer(10)
	w.submit(source, "", 2)
	w.worker("b", nil).serve(confirmAll)
	w.advance(250 * time.Millisecond)
	w.equal("confirmed beside a busy worker", w.ctl.Stats().Confirmed, 1)
	w.advance(time.Second)
	w.submit(source, "later", 100)
	w.advance(time.Second)
	w.equal("confirmed beside a hung worker", w.ctl.Stats().Confirmed, 102)
}

func TestSlotsOfOtherFlowsAreReported(t *testing.T) {
	r := newGroupRig(t, concurrency(2), "a", "b")
	r.up("a", "b")
	r.deliver("a", "a1")
	r.advance(startReport)
	said := r.flows["b"].said
	r.equal("slots", said[len(said)-1].(protocol.Heartbeat).Slots, protocol.Slots{Total: 2, Shared: 1})
}

func TestSuspensionRecallsPrefetchedJobs(t *testing.T) {
	for _, open := range []bool{false, true} {
		p := newAppPool(t, 2, nil, concurrency(2))
		p.took = 2 * time.Second
		p.add("good", 20)
		p.runFor(time.Second)
		p.step(SetIntake{Open: open})
		p.runFor(10 * time.Second)
		st := p.ctl.Stats()
		p.equal("calls, confirmed, in flight", []any{p.calls, st.Confirmed, st.InFlight}, []any{4, 4, 0})
		p.step(SetIntake{Open: true, Dispatch: true})
		p.confirms(20, 10*time.Second)
		p.equal("calls", p.calls, 20)
	}
}

func TestJobsBehindALongOneKeepTheirTurn(t *testing.T) {
	p := newAppPool(t, 2, nil, concurrency(1))
	p.took = time.Hour
	p.add("long", 1)
	p.took = appStep
	p.add("first", 98)
	p.add("later", 900)
	p.runFor(2*longJob + 100*appStep)
	started := 0
	for id := range p.ends[p.workers[1]] {
		started += oneIf(strings.HasPrefix(id, "first"))
	}
	p.equal("first jobs started while later ones are left", []any{started, p.calls < 999}, []any{98, true})
}

func TestOnlyLongJobsLimitPrefetching(t *testing.T) {
	p := newAppPool(t, 2, nil, concurrency(1))
	inFlightAfter := func(took, d time.Duration) int {
		p.took = took
		p.runFor(d)
		return p.ctl.Stats().InFlight
	}
	p.took = longJob / 2
	p.add("a", 250)
	if n := inFlightAfter(longJob/2, 5*longJob); n < 50 {
		t.Errorf("with short jobs the workers hold %d, want their windows", n)
	}
	p.equal("held with long jobs", inFlightAfter(5*longJob, 3*longJob), 2)
	for i := range 5 {
		p.add(fmt.Sprint("b", i, "-"), 250)
	}
	if n := inFlightAfter(appStep, 3*longJob+shortRun*appStep*6/10); n < 50 {
		t.Errorf("after a run of short jobs the workers hold %d, want their windows", n)
	}
}
