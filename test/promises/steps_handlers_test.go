package promises

import (
	"context"
	"time"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/protocol"
)

// The steps of this file end a running handler.

var (
	_ = addStep("succeed", 5, endWith(success(1)))
	_ = addStep("succeed with a large result", 1, endWith(success(resultBytes)))
	_ = addStep("reject", 6, endWith(endpoint.Result{Outcome: protocol.Rejected}))
	_ = addStep("fail", 3, endWith(endpoint.Result{Outcome: protocol.Nacked}))
	_ = addStep("postpone", 1, endWith(endpoint.Result{Outcome: protocol.Delayed, RetryAfter: 20 * time.Second}))
)

var _ = addStep("succeed late", 1, func(_ context.Context, w *world, s step) {
	r, ok := choose(s, w.running())
	if !ok {
		return
	}
	w.note("let %s pass its timeout", r)
	w.wait(max(0, time.Until(r.beganAt.Add(handlerTimeout+5*time.Second))))
	r.end <- success(1)
})

func endWith(result endpoint.Result) func(context.Context, *world, step) {
	return func(_ context.Context, w *world, s step) {
		if r, ok := choose(s, w.running()); ok {
			w.note("%s: %s", s.verb, r)
			r.end <- result
		}
	}
}
