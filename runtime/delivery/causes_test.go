package delivery

import (
	"testing"
	"time"

	"github.com/workpulling/workpulling/runtime/protocol"
)

func explained(pod string, age time.Duration) WorkersExplained {
	return WorkersExplained{Failures: []WorkerFailure{{PodUID: pod, Cause: "no memory", Remedy: "add some", Age: age}}}
}

func TestLastAttemptWaitsForItsCause(t *testing.T) {
	const symptom = "the app restarted while it ran the job"
	for name, tc := range map[string]struct {
		then func(*world)
		want string
	}{
		"explained":      {func(w *world) { w.step(explained("a", 0)) }, symptom + ": no memory; add some"},
		"another pod":    {func(w *world) { w.step(explained("b", 0)); w.advance(causeWait) }, symptom},
		"an older crash": {func(w *world) { w.step(explained("a", 5*time.Second)); w.advance(causeWait) }, symptom},
		"shutdown":       {func(w *world) { w.step(SetIntake{}) }, symptom},
		"reload":         {(*world).reload, symptom},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 1 })
			a := w.worker("a", nil)
			w.step(WorkersExplained{})
			w.submit(w.producer(1), "", 1)
			a.crashApp()
			w.advance(time.Second)
			w.same("asked about", w.ctl.Stats().UnexplainedWorkers, []string{"a"})
			tc.then(w)
			w.run()
			w.equal("dead letters", w.ctl.Stats().DeadLetters, 1)
			job := w.inspect("1")
			w.same("attempts", len(job.History), 1)
			w.same("reasons", []string{job.Reason, job.History[0].Reason}, []string{tc.want, tc.want})
		})
	}
}

func TestCauseReachesAJobThatHasSucceededSince(t *testing.T) {
	w := newWorld(t, nil)
	a := w.worker("a", nil)
	w.step(WorkersExplained{})
	w.submit(w.producer(1), "", 1)
	b := w.worker("b", nil)
	w.advance(time.Second)
	a.kill()
	w.advance(time.Second)
	b.finish("1", protocol.Confirmed)
	w.equal("confirmed", w.ctl.Stats().Confirmed, 1)
	w.step(explained("a", 0))
	w.run()
	w.same("reason", w.inspect("1").History[0].Reason, "the worker was lost while it ran the job: no memory; add some")
}

func TestOutOfMemoryIsReportedForAWhile(t *testing.T) {
	w := newWorld(t, func(c *ControllerConfig) { c.MaxAttempts = 1 })
	a := w.worker("a", nil)
	w.submit(w.producer(1), "", 1)
	a.answer("1", HandlerDone{Outcome: protocol.Nacked, OutOfMemory: true})
	w.same("at once", w.ctl.Stats().Bindings[0].OutOfMemory, true)
	w.advance(outOfMemoryFor + time.Minute)
	w.same("later", w.ctl.Stats().Bindings[0].OutOfMemory, false)
}
