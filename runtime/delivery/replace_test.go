package delivery

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// replace submits a corrected job in the place of the one that has its id now, as the host does.
func (p *testProducer) replace(id, options string) {
	p.w.t.Helper()
	old, _, err := p.w.queue.Inspect(p.w.t.Context(), id)
	if err != nil {
		p.w.t.Fatal(err)
	}
	j := optionJob(id, options)
	j.Payload = fmt.Append(nil, "correction of ", old.StoreSeq)
	schedule, _ := protocol.ParseSchedule(j.Headers, p.w.ctl.wall(p.w.now))
	r := &protocol.Replacement{StoreSeq: old.StoreSeq, Status: old.Status, Place: old.StoreSeq}
	if old.Schedule.Place != 0 {
		r.Place = old.Schedule.Place
	}
	p.used++
	p.send(protocol.Produced{Session: p.session, Token: p.used, Job: j, Schedule: schedule, Replaces: r}, digestOf(j))
	p.w.run()
}

func (p *testProducer) lastVerdict() protocol.StoreVerdict { return p.stored[len(p.stored)-1].Verdict }

func TestAReplacementKeepsItsPlaceInAStrictKey(t *testing.T) {
	for name, prepare := range map[string]func(*world, *testProducer){
		"a scheduled job": func(_ *world, p *testProducer) { p.submit(optionJob("1", "key=k delay=1h")) },
		"replaced before": func(_ *world, p *testProducer) {
			p.submit(optionJob("1", "key=k delay=1h"))
			p.replace("1", "key=k delay=2h")
		},
		"a dead letter": func(w *world, p *testProducer) {
			p.submit(optionJob("1", "key=k expires=1s"))
			w.advance(time.Second)
		},
	} {
		for _, restart := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", restart ", restart), func(t *testing.T) {
				w := newWorld(t, strictKeys)
				p := w.producer(10)
				prepare(w, p)
				p.submit(optionJob("2", "key=k"), optionJob("3", "key=k"))
				p.replace("1", "key=k")
				w.equal("verdict", p.lastVerdict(), protocol.StoredNew)
				if restart {
					w.boot(strictKeys)
				}
				a := w.worker("a", nil).serve(confirmAll)
				w.advance(3 * time.Hour)
				st := w.ctl.Stats()
				w.equal("order, dead letters, unsettled", []any{a.order, st.DeadLetters, st.DirtyConfirms}, []any{[]string{"1", "2", "3"}, 0, 0})
				w.equal("the corrected payload runs", string(a.starts[0].Job.Payload[:10]), "correction")
			})
		}
	}
}

func TestAFailedReplacementBlocksItsKeyAgain(t *testing.T) {
	w := newWorld(t, strictKeys)
	p := w.producer(10)
	p.submit(optionJob("1", "key=k delay=1h"), optionJob("2", "key=k"))
	p.replace("1", "key=k")
	a := w.worker("a", nil)
	a.finish("1", protocol.Rejected)
	w.advance(time.Minute)
	w.equal("starts and blocked keys", []any{a.order, w.ctl.Stats().BlockedKeys}, []any{[]string{"1"}, 1})
	w.reload()
	w.advance(time.Minute)
	w.equal("after a load", []any{a.order, w.ctl.Stats().BlockedKeys}, []any{[]string{"1"}, 1})
}

// After a failed write, a host that finds the dead letter gone reports it as dropped.
func TestAReplacedLetterThatIsReportedAsDroppedCountsOnce(t *testing.T) {
	for name, pending := range map[string]bool{"while the replacement is written": true, "afterwards": false} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, strictKeys)
			p := w.producer(10)
			p.submit(optionJob("1", "key=k expires=1s"), optionJob("other", "expires=1s"))
			w.advance(time.Second)
			p.submit(optionJob("2", "key=k"))
			a := w.worker("a", nil).serve(confirmAll)
			if pending {
				w.lostReply = func(queue.Batch) error { return errors.New("timeout") }
			}
			p.replace("1", "key=k")
			w.step(Dropped{Epoch: w.ctl.epoch, Ref: queue.JobRef{MessageID: "1", StoreSeq: 1}})
			w.lostReply = nil
			w.advance(time.Minute)
			w.equal("order and dead letters", []any{a.order, w.ctl.Stats().DeadLetters}, []any{[]string{"1", "2"}, 1})
		})
	}
}

func TestAnOutdatedReplacementOfADeadLetterLeavesTheCount(t *testing.T) {
	w := newWorld(t, nil)
	p := w.producer(10)
	p.submit(optionJob("1", "expires=1s"), optionJob("2", "expires=1s"))
	w.advance(time.Second)
	w.step(Dropped{Epoch: w.ctl.epoch, Ref: queue.JobRef{MessageID: "1", StoreSeq: 1}})
	j := newJob("an id that the queue does not know")
	p.used++
	p.send(protocol.Produced{Session: p.session, Token: p.used, Job: j, Replaces: &protocol.Replacement{StoreSeq: 1, Status: queue.StatusDeadLettered}}, digestOf(j))
	w.run()
	w.equal("verdict and dead letters", []any{p.lastVerdict(), w.ctl.Stats().DeadLetters}, []any{protocol.StoredNew, 1})
}

func TestARunningJobIsNotReplaced(t *testing.T) {
	w := newWorld(t, nil)
	a, p := w.worker("a", nil), w.producer(10)
	p.submit(newJob("1"))
	w.advance(time.Second)
	p.replace("1", "")
	w.equal("verdict", p.lastVerdict(), protocol.BodyMismatch)

	w.restart()
	p = w.producer(10)
	p.replace("1", "")
	w.equal("while its worker is awaited", p.refused[0].Code, protocol.RefusedUnavailable)
	a.connect()
	a.finish("1", protocol.Confirmed)
	w.advance(time.Minute)
	w.equal("starts, confirmed", []any{a.order, w.ctl.Stats().Confirmed}, []any{[]string{"1"}, 1})
}

func TestAJobWhoseReplacementFailsRunsOnce(t *testing.T) {
	for name, tc := range map[string]struct {
		err     error
		written bool
	}{
		"the queue is full":    {err: queue.ErrFull},
		"the queue is down":    {err: errors.New("down")},
		"the answers are lost": {err: errors.New("timeout"), written: true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			p := w.producer(10)
			p.submit(optionJob("1", "delay=1m"))
			w.advance(time.Second)
			fail := func(queue.Batch) error { return tc.err }
			if tc.written {
				w.lostReply = fail
			} else {
				w.applyErr = fail
			}
			p.replace("1", "delay=1m")
			w.advance(10 * time.Second)
			w.applyErr, w.lostReply = nil, nil
			a := w.worker("a", nil).serve(confirmAll)
			w.advance(40 * time.Second)
			w.equal("starts before the delay is over", len(a.starts), 0)
			w.advance(time.Hour)
			w.equal("starts, and whether the correction ran", []any{a.order, a.starts[0].StoreSeq == 2}, []any{[]string{"1"}, tc.written})
			w.equal("unsettled", w.ctl.Stats().DirtyConfirms, 0)
		})
	}
}

func TestAKeyKeepsItsTurnWhileItsJobsAreReplaced(t *testing.T) {
	const busyKeys = 5
	for limit, edit := range map[string]func(*ControllerConfig){
		"no limit":    func(*ControllerConfig) {},
		"one per key": func(c *ControllerConfig) { c.KeyConcurrency = 1 },
		"strict":      strictKeys,
	} {
		for name, c := range map[string]struct{ replaced, options string }{
			"a later job":  {"reminder", "key=k delay=1h"},
			"its only job": {"due", "key=k"},
		} {
			t.Run(limit+", "+name, func(t *testing.T) {
				w := newWorld(t, func(c *ControllerConfig) {
					edit(c)
					c.StartsPerSecond = 3
				})
				p := w.producer(10)
				for n := range 100 {
					p.submit(optionJob(fmt.Sprint("busy", n), fmt.Sprint("key=busy", n%busyKeys)))
				}
				p.submit(optionJob("due", "key=k"))
				if c.replaced != "due" {
					p.submit(optionJob(c.replaced, c.options))
				}
				a := w.worker("a", nil).serve(confirmAll)
				for len(a.order) <= busyKeys {
					p.replace(c.replaced, c.options)
					w.equal("verdict", p.lastVerdict(), protocol.StoredNew)
					w.advance(100 * time.Millisecond)
				}
				w.equal("the job after one of each other key", a.order[busyKeys], "due")
			})
		}
	}
}

func TestAJobThatIsBeingReplacedDoesNotCountAgainstItsKeysConcurrency(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.KeyConcurrency = 1 })
	p := w.producer(10)
	p.submit(optionJob("reminder", "key=k delay=1h"), optionJob("1", "key=k"), optionJob("2", "key=k"))
	w.holdApply = true
	p.replace("reminder", "key=k delay=1h")
	a := w.worker("a", func(c *ConsumerConfig) { c.Concurrency = 3 })
	w.equal("started during the write", a.order, []string{"1"})
	w.release()
	w.equal("started after it", a.order, []string{"1"})
}

func TestAJobKeepsItsTimeIfTheClockIsSetBackWhileItsReplacementFails(t *testing.T) {
	w := newWorld(t, nil)
	p := w.producer(10)
	p.submit(optionJob("1", "delay=1m"))
	w.advance(time.Second)
	w.applyErr = func(queue.Batch) error { return errors.New("down") }
	p.replace("1", "delay=1m")
	w.step(ClockSet{Wall: w.ctl.wall(w.now).Add(-time.Minute)})
	w.advance(10 * time.Second)
	w.applyErr = nil
	a := w.worker("a", nil).serve(confirmAll)
	w.advance(100 * time.Second)
	w.equal("starts before its time", len(a.starts), 0)
	w.advance(10 * time.Second)
	w.equal("starts", a.order, []string{"1"})
}
