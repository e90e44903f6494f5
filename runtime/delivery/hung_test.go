package delivery

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func TestAnAbandonedHandlerKeepsItsLocksAcrossARestart(t *testing.T) {
	tune := func(c *ControllerConfig) {
		c.MaxAttempts = 1
		c.StrictKeys = true
		c.SkipDeadLetters = true
	}
	for name, submit := range map[string]func(p *testProducer, id string){
		"a value":      func(p *testProducer, id string) { p.submit(taskJob(id, "book", "7")) },
		"a strict key": func(p *testProducer, id string) { p.submit(optionJob(id, "key=k")) },
		"a unique name": func(p *testProducer, id string) {
			p.used++
			job := newJob(id)
			p.send(protocol.Produced{Session: p.session, Token: p.used, Job: job, Schedule: &protocol.Schedule{Unique: 7}}, digestOf(job))
			p.w.run()
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, tune)
			a := w.taskWorker("a", perAccount)
			submit(w.producer(10), "slow")
			w.advance(time.Minute + time.Second)
			w.same("dead letters", w.ctl.Stats().DeadLetters, int64(1))

			w.boot(tune) // the queue has no unfinished job
			w.taskWorker("b", perAccount)
			p := w.producer(10)
			submit(p, "next")
			w.advance(time.Second)
			w.same("before its worker is back", w.runningJobs(), []string{"slow"})
			a.connect()
			p.submit(taskJob("other", "book", "8"))
			w.advance(30 * time.Second)
			w.same("afterwards", w.runningJobs(), []string{"other", "slow"})
			w.same("may succeed late", w.ctl.MaySucceedLate(w.now), []int64{1})
			a.answer("slow", HandlerDone{Outcome: protocol.Nacked})
			w.same("after its end", w.runningJobs(), []string{"next", "other"})

			w.boot(tune)
			w.same("workers that hold up the next producer", len(w.ctl.barrier.lockHolders), 0)
		})
	}
}

func TestARetryDoesNotStartBesideItsAbandonedHandlerInAStrictKey(t *testing.T) {
	w := newWorld(t, strictKeys)
	a := w.taskWorker("a")
	w.producer(10).submit(optionJob("slow", "key=k"))
	w.advance(time.Minute + time.Second)
	w.boot(strictKeys)
	b := w.taskWorker("b")
	a.connect()
	w.advance(10 * time.Minute)
	w.same("starts", len(a.starts)+len(b.starts), 1)
	a.answer("slow", HandlerDone{Outcome: protocol.Nacked})
	w.advance(time.Second)
	w.same("starts after its end", len(a.starts)+len(b.starts), 2)
}

func TestAnAbandonedHandlerOfAnotherPerLimitsTheWholeTask(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 1 })
	old := w.taskWorker("old", protocol.Task{Name: "book", Concurrency: 1})
	a := w.taskWorker("new", perAccount)
	old.step(AppReady{false})
	w.run()
	p := w.producer(10)
	p.submit(taskJob("slow", "book", "7"))
	w.advance(time.Minute + time.Second)
	old.kill()
	p.submit(taskJob("next", "book", "7"))
	w.same("while it runs", []any{w.runningJobs(), w.limitOf()}, []any{[]string{"slow"}, []any{1, "", true}})
	a.answer("slow", HandlerDone{Outcome: protocol.Nacked})
	w.same("after its end", []any{w.runningJobs(), w.limitOf()}, []any{[]string{"next"}, []any{1, "account", false}})
}
