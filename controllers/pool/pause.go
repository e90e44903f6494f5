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
// roll out what the pause holds back. Where that revision is not recorded, there is only the spec to go by; so too where it has other
// flows, for producers admit workers by the flows of the spec, or where only one of the two has a command, for
// a revision does not record the other handlers.
func (r *Reconciler) observePause(ctx context.Context, o *observation) error {
	current := o.pool.Status.CurrentRevision
	if !o.snapshot.Paused || o.snapshot.Deleting || current == "" || current == o.snapshot.Revision {
		return nil
	}
	for _, read := range []historyReader{r.cachedHistory, r.liveHistory} {
		history, err := read(ctx, o.pool)
		if err != nil {
			return err
		}
		for i := range history {
			if history[i].Labels[v1alpha1.LabelRevision] != current {
				continue
			}
			var revision podbuilder.Revision
			if err := json.Unmarshal(history[i].Data.Raw, &revision); err != nil {
				return fmt.Errorf("decoding revision %s: %w", history[i].Name, err)
			}
			asked := podbuilder.RevisionOf(o.pool)
			if !slices.Equal(revision.Flows, asked.Flows) || (revision.Command == nil) != (asked.Command == nil) {
				return nil
			}
			o.snapshot.PausedAt, o.pausedAt = current, o.pool.DeepCopy()
			o.pausedAt.Spec.Template = revision.Template
			if command := o.pausedAt.Spec.Handler.Command; command != nil {
				command.Argv = revision.Command
			}
			return nil
		}
	}
	return nil
}

// model is the pool that new workers are made from.
func (o *observation) model() *v1alpha1.WorkerPool { return cmp.Or(o.pausedAt, o.pool) }
