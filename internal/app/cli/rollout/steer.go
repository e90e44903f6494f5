package rollout

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// Change is what a command did to a pool.
type Change struct {
	Pool *v1alpha1.WorkerPool
	// Did is what was done, for people: "paused".
	Did string
	// Notes are what the person should know beside.
	Notes []string
}

// Undo gives a pool the template and the flows of an earlier revision: of the one before the newest where number is 0. It is tried again
// where others write the pool, as an autoscaler does, but not where they change what it would replace. A dry run stores nothing.
func (c Cluster) Undo(ctx context.Context, name string, number int64, dryRun bool) (Change, error) {
	read, err := c.Pool(ctx, name)
	if err != nil {
		return Change{}, err
	}
	to, advice, err := c.target(ctx, read, number)
	if err != nil {
		return Change{}, err
	}
	if same, err := Same(read, to); err != nil || same {
		return Change{Pool: read, Did: fmt.Sprintf("not changed: it asks for revision %d already", to.Revision)}, err
	}
	for pool := read; ; {
		body, err := UndoPatch(pool, to)
		if err != nil {
			return Change{}, err
		}
		changed, err := c.patch(ctx, name, types.JSONPatchType, body, dryRun)
		if err == nil {
			return Change{Pool: changed, Did: fmt.Sprintf("goes back to revision %d", to.Revision), Notes: slices.Concat(advice, notes(changed), []string{undoNote})}, nil
		}
		if !apierrors.IsConflict(err) {
			return Change{}, c.explain("changing", name, err)
		}
		if pool, err = c.Pool(ctx, name); err != nil {
			return Change{}, err
		}
		if pool.UID != read.UID || !asksTheSame(pool, read) {
			return Change{}, fmt.Errorf("WorkerPool %q was changed meanwhile; look at its history, and try again", name)
		}
	}
}

const undoNote = "undo does not restore settings such as the handler's timeout or spec.concurrency, or the contents of ConfigMaps and Secrets"

// target returns the revision to go back to. If the user named none, and the previous one is not the
// last good one, it also returns a note on how to reach that.
func (c Cluster) target(ctx context.Context, pool *v1alpha1.WorkerPool, number int64) (to *appsv1.ControllerRevision, advice []string, _ error) {
	history, err := c.History(ctx, pool)
	if err != nil {
		return nil, nil, err
	}
	if number != 0 {
		to, err = history.Find(number)
		return to, nil, err
	}
	if to, err = history.Previous(pool); err != nil {
		return nil, nil, err
	}
	if good := history.lastGood(pool); good != nil && good.Name != to.Name {
		command := flowstate.Flow{Namespace: c.Namespace}.Command(fmt.Sprintf("workpulling rollout undo %s --to-revision %d", pool.Name, good.Revision))
		which := "the last good one"
		if pool.Status.LastGoodRevision == pool.Status.UpdateRevision {
			which = "another undo returns to the revision that has just run, and the last good one before that"
		}
		advice = []string{fmt.Sprintf("revision %d is not known to work; %s is revision %d, and %s goes back to it",
			to.Revision, which, good.Revision, command)}
	}
	return to, advice, nil
}

// Restart has every worker replaced, each after its jobs, at the pace of a rollout.
func (c Cluster) Restart(ctx context.Context, name string) (Change, error) {
	pool, err := c.readablePool(ctx, name)
	if err != nil {
		return Change{}, err
	}
	if pool.IsPaused() {
		return Change{}, fmt.Errorf("WorkerPool %q is paused, so nothing would be restarted; `workpulling rollout resume %s` first", name, name)
	}
	body, err := RestartPatch(c.Clock.Now())
	if err != nil {
		return Change{}, err
	}
	changed, err := c.patch(ctx, name, types.MergePatchType, body, false)
	if err != nil {
		return Change{}, c.explain("changing", name, err)
	}
	return Change{Pool: changed, Did: "restarts"}, nil
}

// Pause holds the rollouts of a pool, or lets them go on.
func (c Cluster) Pause(ctx context.Context, name string, paused v1alpha1.Switch) (Change, error) {
	pool, err := c.Pool(ctx, name)
	if err != nil {
		return Change{}, err
	}
	did := map[v1alpha1.Switch]string{v1alpha1.SwitchEnabled: "paused", v1alpha1.SwitchDisabled: "resumed"}[paused]
	if pool.IsPaused() == (paused == v1alpha1.SwitchEnabled) {
		return Change{Pool: pool, Did: "already " + did}, nil
	}
	body, err := PausePatch(paused)
	if err != nil {
		return Change{}, err
	}
	changed, err := c.patch(ctx, name, types.MergePatchType, body, false)
	if err != nil {
		return Change{}, c.explain("changing", name, err)
	}
	return Change{Pool: changed, Did: did}, nil
}

// fieldManager is who changed a field, as the API server notes it.
const fieldManager = "workpulling-rollout"

func (c Cluster) patch(ctx context.Context, name string, kind types.PatchType, body []byte, dryRun bool) (*v1alpha1.WorkerPool, error) {
	options := metav1.PatchOptions{FieldManager: fieldManager}
	if dryRun {
		options.DryRun = []string{metav1.DryRunAll}
	}
	object, err := c.pools().Patch(ctx, name, kind, body, options)
	if err != nil {
		return nil, err
	}
	return poolOf(object)
}

// notes are what a person should know after going back.
func notes(pool *v1alpha1.WorkerPool) (list []string) {
	if err := CheckReadable(pool); err != nil {
		list = append(list, err.Error())
	}
	if pool.IsPaused() {
		list = append(list, fmt.Sprintf("the pool is paused; `workpulling rollout resume %s` lets the workers be replaced, and new ones be of this revision", pool.Name))
	}
	if _, applied := pool.Annotations[corev1.LastAppliedConfigAnnotation]; applied {
		list = append(list, "the pool was made with kubectl apply: change your manifest too, or the next apply brings its template back")
	}
	if slices.ContainsFunc(pool.ManagedFields, func(e metav1.ManagedFieldsEntry) bool {
		return e.Operation == metav1.ManagedFieldsOperationApply && e.Subresource == ""
	}) {
		list = append(list, "the pool is applied on the server, as by Helm 4: add --force-conflicts to the next upgrade or apply that changes the same fields")
	}
	return list
}
