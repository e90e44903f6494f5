package endpoint

import (
	"context"

	"github.com/workpulling/workpulling/runtime/delivery"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// Starter is a Handler that can run an attempt without a goroutine, because the work is done
// elsewhere. A Worker with a TracerProvider calls only Handle.
type Starter interface {
	// Start begins an attempt and returns at once. If it returns nil, the Worker calls Handle instead.
	// Otherwise the Worker calls ended whenever ctx has ended or AfterCancel(ctx) has, and d is valid
	// until the Starter calls finish, which it must do once.
	//
	// Start and ended run between two events of the Worker, so they must not wait for it. finish may
	// wait for it, so its caller must hold no lock that they take.
	Start(ctx context.Context, d *protocol.Delivery, finish func(Result)) (ended func())
}

// runner is a reusable goroutine for handlers, which avoids growing a new stack for each job. A
// worker keeps as many as its peak concurrency. The loop owns an idle runner; the runner's
// goroutine owns it from the assignment until it reports the result.
type runner struct {
	assigned chan *attempt
	start    delivery.StartHandler
	handler  Handler
	result   Result
	exited   bool // the handler has ended the goroutine
	serving  bool // the goroutine was started; a Starter needs none

	attempt *attempt     // set for a Starter
	finish  func(Result) // ends attempt
}

// invoke runs one handler.
func (w *Worker) invoke(start *delivery.StartHandler) {
	a := &attempt{workerCtx: w.runCtx, host: w, run: start.Run, messageID: start.Delivery.Job.MessageID, log: start.Log}
	w.runs[start.Run] = a
	r := w.runner()
	r.start, r.handler = *start, w.links[start.Flow].source.Handler
	if starter, ok := r.handler.(Starter); ok {
		r.attempt = a
		w.handlers.Add(1)
		a.onEnd = starter.Start(a, &r.start.Delivery, r.finish)
		if a.onEnd != nil {
			return
		}
		w.handlers.Done()
	}
	if !r.serving {
		r.serving = true
		w.handlers.Go(func() { w.serve(r) })
	}
	r.assigned <- a // never blocks: the runner is idle
}

// runner returns an idle runner, or a new one.
func (w *Worker) runner() *runner {
	if n := len(w.idle); n > 0 {
		r := w.idle[n-1]
		w.idle = w.idle[:n-1]
		return r
	}
	r := &runner{assigned: make(chan *attempt, 1)}
	r.finish = func(result Result) { w.finish(r, result) }
	return r
}

// finish reports the result of a Starter. It only wakes the loop, so that results which arrive
// together are taken in one step.
func (w *Worker) finish(r *runner, result Result) {
	defer w.handlers.Done()
	r.result = result
	r.result.Outcome, r.result.Output = outcomeOf(result), r.attempt.outputOr(result.Output)
	r.attempt.end(nil)
	if first, open := w.results.put(r); !open {
		close(r.assigned)
	} else if first {
		w.loop.post(w.take)
	}
}

// serve runs the attempts assigned to r until the worker ends.
func (w *Worker) serve(r *runner) {
	for a := range r.assigned {
		if !w.run(a, r) {
			return
		}
	}
}

// run runs one handler; false means that the worker has ended.
func (w *Worker) run(a *attempt, r *runner) (again bool) {
	r.result, r.exited = Result{Outcome: protocol.Nacked, Reason: "the handler ended its goroutine"}, true
	defer func() { // also where the handler calls runtime.Goexit
		a.end(nil)
		again = w.report(r)
	}()
	r.result = w.handle(a, r.handler, &r.start.Delivery)
	r.exited = false
	r.result.Output = a.outputOr(r.result.Output)
	return true
}

// report passes a result to the loop, and returns false if the worker has ended. If the loop is
// idle, this goroutine drives it and so can assign itself the next job.
func (w *Worker) report(r *runner) bool {
	first, open := w.results.put(r)
	if first {
		w.loop.do(w.take)
	}
	return open
}

func (w *Worker) takeResults() {
	for _, r := range w.results.take() {
		w.handled(r)
		r.start, r.result, r.attempt = delivery.StartHandler{}, Result{}, nil // an idle runner must not retain the job
		if !r.exited {
			w.idle = append(w.idle, r)
		}
	}
	w.act()
}

// stopRunners ends the runners, once the loop has ended; those that still run a handler end with it.
func (w *Worker) stopRunners() {
	for _, r := range w.results.close() {
		if r.result.Outcome == protocol.Confirmed { // other runs may have been interrupted, so they stay in the set
			w.options.Running.End(r.start.Delivery.Job.MessageID)
		}
		close(r.assigned)
	}
	for _, r := range w.idle {
		close(r.assigned)
	}
	w.idle = nil
	for _, a := range w.runs {
		a.notify()
	}
}
