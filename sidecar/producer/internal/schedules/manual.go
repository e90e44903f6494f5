package schedules

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/workpulling/workpulling/runtime/endpoint"
	"github.com/workpulling/workpulling/runtime/jobs"
	"github.com/workpulling/workpulling/runtime/occurrences"
	"github.com/workpulling/workpulling/runtime/protocol"
	"github.com/workpulling/workpulling/runtime/queue"
)

// RunNow adds a run to a schedule, and returns the job's id once the request is durable. Repeating a
// request adds no job. An unknown name is endpoint.ErrNotFound.
func (r *Runner) RunNow(ctx context.Context, name, request string) (string, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	rules := r.rules.Load()
	if rules == nil { // the term has just begun
		return "", endpoint.ErrUnavailable
	}
	if err := r.load(ctx, *rules); err != nil {
		return "", err
	}
	defer r.publish(*rules)
	e := r.entries[name]
	id := occurrences.ID(name, "manual-"+request)
	switch {
	case e == nil || e.rule.removed():
		return "", endpoint.ErrNotFound
	case e.rule.invalid != nil:
		return "", fmt.Errorf("%w: schedule %s: %w; correct it in spec.schedules", protocol.ErrInvalid, name, e.rule.invalid)
	case e.record.Manual == id:
		return id, nil
	}
	err := cmp.Or(protocol.CheckID("the job's id", id), r.advance(ctx, name, e))
	switch blocker := cmp.Or(e.blocker(), e.record.Pending); {
	case blocker != "":
		return "", &jobs.Error{
			Problem: jobs.NotFinished, Job: queue.JobRef{MessageID: blocker},
			Text: fmt.Sprintf("schedule %s already has the job %q; wait for it, retry it or cancel it", name, blocker),
		}
	case err != nil || e.acknowledged != e.record.Last.ID:
		return "", cmp.Or(err, endpoint.ErrUnavailable)
	case !e.flow.Open:
		return "", endpoint.ErrSuspended
	}
	next := e.record
	next.Pending = id
	next.Manual = id
	if err := r.save(ctx, name, e, next); err != nil {
		return "", err
	}
	if err := r.advance(ctx, name, e); errors.As(err, new(*endpoint.RefusedError)) { // later checks overcome other errors
		return "", err
	}
	return id, nil
}
