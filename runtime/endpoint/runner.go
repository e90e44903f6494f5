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

// runner is a goroutine that runs one handler after the other, so that its stack grows once. A worker has as many as it had handlers at a
// time. It belongs to the loop while it waits, and to its goroutine from an assignment to the report.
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
	a := &attempt{workerCtx: w.runCtx, host: w, run: start.Run}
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
	r.assigned <- a // it waits for it
}

// runner takes one that waits, or makes another.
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

// serve runs what it is given until the worker ends.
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

// report tells of a result; false means that the worker has ended. Where nobody else drives the machine this goroutine does, so that it gives
// itself its next assignment.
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
		r.start, r.result, r.attempt = delivery.StartHandler{}, Result{}, nil // it may wait for long
		if !r.exited {
			w.idle = append(w.idle, r)
		}
	}
	w.act()
}

// stopRunners ends the runners, once the loop has ended; those that still run a handler end with it.
func (w *Worker) stopRunners() {
	for _, r := range w.results.close() {
		if r.result.Outcome == protocol.Confirmed { // the loop ended before it heard; what else the end has broken off stays in the running set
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
