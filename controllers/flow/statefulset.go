package flow

import (
	"context"
	"fmt"
	"maps"
	"sync"

	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// verified remembers the generation at which each StatefulSet was last written by us. A generation that moved without us is drift. The
// API server fills in defaults, so that comparing templates cannot tell.
type verified struct {
	mu          sync.Mutex
	generations map[types.UID]int64
}

func newVerified() *verified { return &verified{generations: map[types.UID]int64{}} }

func (v *verified) is(set *appsv1.StatefulSet) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	generation, found := v.generations[set.UID]
	return found && generation == set.Generation
}

func (v *verified) note(set *appsv1.StatefulSet) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.generations[set.UID] = set.Generation
}

func (v *verified) forget(uid types.UID) {
	v.mu.Lock()
	defer v.mu.Unlock()
	delete(v.generations, uid)
}

// ensureStatefulSet makes the producer, or brings it in line, without a restart that nobody asked for.
func (r *Reconciler) ensureStatefulSet(ctx context.Context, o *observation, desired *appsv1.StatefulSet) error {
	children.Mark(desired)
	if o.set == nil {
		created := desired.DeepCopy()
		created.OwnerReferences = o.ownership.References()
		err := r.Client.Create(ctx, created)
		if apierrors.IsAlreadyExists(err) {
			_, err = o.ownership.Ensure(ctx, desired)
			return err
		}
		if err != nil {
			return fmt.Errorf("creating the StatefulSet: %w", err)
		}
		r.verified.note(created)
		return nil
	}
	if !o.ownership.Includes(o.set) {
		return &children.NameConflictError{Kind: "StatefulSet", Name: o.set.Name}
	}
	if o.set.DeletionTimestamp != nil {
		return nil
	}
	if o.unreadable.Found() {
		return r.ensureAround(ctx, o, desired, keep)
	}
	if o.claimTemplateOutdated() {
		o.refusal = flowstate.Problem{} // it was about the old claim template
		if err := client.IgnoreNotFound(r.Client.Delete(ctx, o.set, client.Preconditions{UID: &o.set.UID})); err != nil {
			return fmt.Errorf("replacing the StatefulSet for another claim template: %w", err)
		}
		return nil
	}
	how := o.rollout(desired)
	if how == stage || how == replace {
		o.refusal = flowstate.Problem{} // it was about the old template
	}
	if how == keep || how == relabel || how == verify && r.verified.is(o.set) {
		return r.ensureAround(ctx, o, desired, how)
	}
	after := o.set.DeepCopy()
	children.Merge(after, desired)
	after.Spec.Template = desired.Spec.Template
	switch how {
	case stage:
		after.Spec.UpdateStrategy = onDelete
	case replace:
		after.Spec.UpdateStrategy = desired.Spec.UpdateStrategy
	case keep, relabel, verify:
	}
	if how == verify {
		if same, err := r.changesNothing(ctx, o.set, after); err != nil || same {
			return err
		}
	}
	if err := client.IgnoreNotFound(r.Client.Patch(ctx, after, client.MergeFrom(o.set))); err != nil {
		return fmt.Errorf("patching the StatefulSet: %w", err)
	}
	r.verified.note(after)
	return nil
}

// changesNothing asks the API server what would become of a patch, so that an operator that has just started, and remembers no
// generation, writes nothing where nothing has drifted.
func (r *Reconciler) changesNothing(ctx context.Context, observed, after *appsv1.StatefulSet) (bool, error) {
	would := after.DeepCopy()
	err := r.Client.Patch(ctx, would, client.MergeFrom(observed), client.DryRunAll)
	if err != nil {
		if apierrors.IsNotFound(err) {
			return true, nil
		}
		return false, fmt.Errorf("trying a patch of the StatefulSet: %w", err)
	}
	if would.Generation != observed.Generation || !maps.Equal(would.Labels, observed.Labels) || !maps.Equal(would.Annotations, observed.Annotations) {
		return false, nil
	}
	r.verified.note(observed)
	return true, nil
}

// ensureAround repairs all but the pods' spec. While that is held back, so are the records of how it was applied.
func (r *Reconciler) ensureAround(ctx context.Context, o *observation, desired *appsv1.StatefulSet, how rollout) error {
	want, after := desired.DeepCopy(), o.set.DeepCopy()
	if how != verify {
		delete(want.Annotations, v1alpha1.AnnotationRuntimeRevision)
		delete(want.Annotations, podbuilder.AnnotationTemplateHash)
	}
	changed := children.Merge(after, want)
	if how == relabel {
		usermetadata.Reinherit(&after.Spec.Template, o.inherited)
		after.Spec.UpdateStrategy = onDelete
	} else if !changed {
		return nil
	}
	if err := client.IgnoreNotFound(r.Client.Patch(ctx, after, client.MergeFrom(o.set))); err != nil {
		return fmt.Errorf("patching the StatefulSet: %w", err)
	}
	r.verified.note(after)
	return nil
}
