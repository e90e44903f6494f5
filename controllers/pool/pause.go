package pool

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
)

// observePause finds the revision that a paused pool stays at: the one that its last rollout ended on. Without it, scaling and waking would
// roll out what the pause holds back.
func (r *Reconciler) observePause(ctx context.Context, o *observation) error {
	current := o.pool.Status.CurrentRevision
	if !o.snapshot.Paused || o.snapshot.Deleting || current == "" || current == o.snapshot.Revision {
		return nil
	}
	return r.pinRevision(ctx, o, current)
}

// pinRevision gives new workers an older revision. They get the spec's if that revision is not recorded;
// if it has other flows, because producers admit workers by the flows of the spec; or if only one of
// the two has a command, because a revision does not record the other handlers.
func (r *Reconciler) pinRevision(ctx context.Context, o *observation, hash string) error {
	recorded, err := r.findRevision(ctx, o.pool, hash)
	if recorded == nil {
		return err
	}
	var revision podbuilder.Revision
	if err := json.Unmarshal(recorded.Data.Raw, &revision); err != nil {
		return fmt.Errorf("decoding revision %s: %w", recorded.Name, err)
	}
	asked := podbuilder.RevisionOf(o.pool)
	if !slices.Equal(revision.Flows, asked.Flows) || (revision.Command == nil) != (asked.Command == nil) {
		return nil
	}
	o.snapshot.PausedAt = hash
	o.pinnedPool = o.pool.DeepCopy()
	o.pinnedPool.Spec.Template = revision.Template
	o.pinnedPool.Spec.JobsMaySubmit = revision.JobsMaySubmit
	if command := o.pinnedPool.Spec.Handler.Command; command != nil {
		command.Argv = revision.Command
	}
	return nil
}

// effectivePool returns the pool with the template that new workers get.
func (o *observation) effectivePool() *v1alpha1.WorkerPool { return cmp.Or(o.pinnedPool, o.pool) }
