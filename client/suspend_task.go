package client

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/workpulling/workpulling/internal/kube/access"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// SuspendTask stops the jobs of one task from starting. Its running jobs finish, and new ones are stored.
// It adds the name to spec.suspendTasks, and returns when the producer has confirmed that, unless the
// caller may not read the flow's status. In a standalone run it lasts until ResumeTask or the end of the run.
//
// It returns ErrNotFound if the workers list their tasks without this one. known is false if they list
// none, and no job of the task has run or is due, so that the name may be misspelt.
func (f *Flow) SuspendTask(ctx context.Context, task string) (known bool, err error) {
	if err := f.checkName(); err != nil {
		return false, err
	}
	r, reportErr := f.report(ctx) // a task can be suspended while the producer is down
	if r.DeclaredTasks.Lacks(task) {
		return false, errorf(ErrNotFound, "no worker of flow %s has the task %q; %s", f.name, task, r.DeclaredTasks.Suggest(task))
	}
	if _, err := f.client.backend.setTaskSuspended(ctx, f.name, task, true); err != nil || errors.Is(reportErr, ErrForbidden) {
		return false, err
	}
	confirms := func(r report) bool {
		i := slices.IndexFunc(r.LimitedTasks, func(t LimitedTask) bool { return t.Type == task && t.Suspended })
		if i >= 0 {
			known = r.LimitedTasks[i].Waiting > 0 || slices.Contains(r.live().KnownTasks(), task)
		}
		return i >= 0
	}
	err = f.awaitReport(ctx, confirms, errorf(ErrUnavailable, "spec.suspendTasks of flow %s has the task %q, but its producer has not confirmed that, "+
		"so jobs may still start; check that the producer and the operator are running", f.name, task))
	return known, err
}

// ResumeTask undoes SuspendTask, in a cluster a moment later. It returns ErrNotFound for a name that is
// neither suspended nor a known task.
func (f *Flow) ResumeTask(ctx context.Context, task string) error {
	if err := f.checkName(); err != nil {
		return err
	}
	suspended, err := f.client.backend.setTaskSuspended(ctx, f.name, task, false)
	if err != nil || slices.Contains(suspended, task) {
		return err
	}
	if r, err := f.report(ctx); err == nil && slices.Contains(r.live().KnownTasks(), task) {
		return nil
	}
	others := "it has none"
	if len(suspended) > 0 {
		others = fmt.Sprintf("it has %q", suspended)
	}
	return errorf(ErrNotFound, "flow %s has no suspended task %q; %s", f.name, task, others)
}

// maxConflicts is how often an edit of a list starts again. Each write of the flow's status is a conflict too.
const maxConflicts = 20

// setTaskSuspended makes its write depend on the version that it has read, because a patch replaces the whole list.
func (c *cluster) setTaskSuspended(ctx context.Context, name, task string, suspended bool) ([]string, error) {
	for range maxConflicts {
		flow, err := c.patchSpec(ctx, name, "{}") // reads the flow with the one right that suspending needs
		if err != nil {
			return nil, err
		}
		before := flow.Spec.SuspendTasks
		names, err := flowstate.SetTaskSuspended(before, task, suspended)
		if err != nil {
			return nil, errorf(ErrInvalid, "%v", err)
		}
		if slices.Equal(names, before) {
			return before, nil
		}
		if len(names) == 0 {
			names = nil // removes the field
		}
		list, _ := json.Marshal(names) // strings cannot fail
		flow, err = c.patch(ctx, name, fmt.Appendf(nil, `{"metadata":{"resourceVersion":%q},"spec":{"suspendTasks":%s}}`, flow.ResourceVersion, list))
		switch {
		case apierrors.IsConflict(err):
			continue
		case err == nil && !slices.Equal(flow.Spec.SuspendTasks, names):
			return nil, errorf(ErrUnsupported, "flow %s is unchanged, because the cluster's CRD lacks spec.suspendTasks; upgrade the CRDs", name)
		}
		return before, c.explainForFlow(ctx, err, "patch", name, access.Admin)
	}
	return nil, errorf(ErrConflict, "flow %s is unchanged, because others kept editing it; try again", name)
}
