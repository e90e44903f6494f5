package children

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/controller/controllerutil"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// ErrStale means that an adoption was based on an outdated read and should be tried again.
var ErrStale = errors.New("the owner or its child has changed since it was read")

// Ownership ties children to a flow or a pool and to its Anchor, for the length of one reconcile.
type Ownership struct {
	// keeper adds the owner's inherited metadata, and shared only that of the installation.
	keeper, shared Keeper
	owner          client.Object
	controller     metav1.OwnerReference
	anchor         Anchor
	// anchorMap and marker are nil if they do not exist.
	anchorMap, marker *corev1.ConfigMap
	ownerVerified     bool

	// Orphaning means that the owner was deleted with orphan propagation. Children do not get
	// their controller reference back while it is set.
	Orphaning bool
}

// Ownership observes the anchor of owner. It writes nothing.
func (k Keeper) Ownership(ctx context.Context, owner client.Object, anchor Anchor) (*Ownership, error) {
	kind, err := k.kind(owner)
	if err != nil {
		return nil, err
	}
	o := &Ownership{
		keeper: k.For(inheritedMetadata(owner)), shared: k, owner: owner, anchor: anchor,
		controller: *metav1.NewControllerRef(owner, v1alpha1.GroupVersion.WithKind(kind)),
	}
	var reader client.Reader = k.Client
	if o.deleting() {
		reader = k.Live // the cache may not show yet what the garbage collector did
	}
	if o.anchorMap, o.marker, err = anchor.read(ctx, reader); err != nil {
		return nil, err
	}
	o.Orphaning = o.deleting() &&
		(isOrphaned(o.marker) || controllerutil.ContainsFinalizer(owner, metav1.FinalizerOrphanDependents))
	return o, nil
}

// SourceOwnership ties children to a JobSource. It has no anchor, because they need not outlive it.
func (k Keeper) SourceOwnership(source *v1alpha1.JobSource) *Ownership {
	return &Ownership{
		keeper: k.For(source.Spec.InheritedMetadata), shared: k,
		owner: source, anchor: Anchor{role: v1alpha1.RoleSource, nameLabel: v1alpha1.LabelSource},
		controller: *metav1.NewControllerRef(source, v1alpha1.GroupVersion.WithKind(v1alpha1.KindJobSource)),
	}
}

func inheritedMetadata(owner client.Object) *v1alpha1.ObjectMetadata {
	switch owner := owner.(type) {
	case *v1alpha1.WorkPullingFlow:
		return owner.Spec.InheritedMetadata
	case *v1alpha1.WorkerPool:
		return owner.Spec.InheritedMetadata
	}
	return nil
}

// Inherited returns the metadata of the installation and the owner, or nil.
func (o *Ownership) Inherited() *v1alpha1.ObjectMetadata { return o.keeper.Inherited }

// maxMetadataWrites keeps a large pool's new labels from delaying its scaling and drains.
const maxMetadataWrites = 50

// SyncMetadata updates the inherited metadata of the anchor, its marker and others. It goes on after
// a failure, and returns the first. more means that it has left some for the next call.
func (o *Ownership) SyncMetadata(ctx context.Context, others ...client.Object) (more bool, err error) {
	for _, configMap := range []*corev1.ConfigMap{o.anchorMap, o.marker} {
		if configMap != nil {
			others = append(others, configMap)
		}
	}
	writes := 0
	for _, object := range others {
		if writes == maxMetadataWrites {
			return err == nil, err
		}
		wrote, failure := o.keeper.SyncMetadata(ctx, object)
		if wrote || failure != nil {
			writes++
		}
		err = cmp.Or(err, failure)
	}
	return false, err
}

func (o *Ownership) deleting() bool { return o.owner.GetDeletionTimestamp() != nil }

// EnsureAnchor creates the anchor and its marker. Call it before writing any child.
func (o *Ownership) EnsureAnchor(ctx context.Context) (err error) {
	if o.anchorMap == nil {
		if o.anchorMap, err = o.keeper.createConfigMap(ctx, o.anchor.configMap(anchorSuffix)); err != nil {
			return err
		}
	}
	if o.anchorMap.DeletionTimestamp != nil {
		return fmt.Errorf("waiting for the deletion of ConfigMap %s to finish", o.anchorMap.Name)
	}
	if o.deleting() {
		return nil // the marker now records the propagation policy
	}
	if o.marker == nil {
		marker := o.anchor.configMap(markerSuffix)
		marker.OwnerReferences = []metav1.OwnerReference{o.controller}
		if o.marker, err = o.keeper.createConfigMap(ctx, marker); err != nil {
			return err
		}
	}
	if !isOrphaned(o.marker) {
		return nil
	}
	return o.addOwners(ctx, o.marker, []metav1.OwnerReference{o.controller})
}

// Release deletes the anchor, so that the children share the fate of the owner.
func (o *Ownership) Release(ctx context.Context) error {
	return o.keeper.deleteConfigMap(ctx, o.anchorMap, o.Orphaning)
}

// References returns the owner references of a child. The controller reference is left out while
// the garbage collector would remove it again.
func (o *Ownership) References() []metav1.OwnerReference {
	var refs []metav1.OwnerReference
	collecting := o.deleting() && controllerutil.ContainsFinalizer(o.owner, metav1.FinalizerDeleteDependents)
	if !o.Orphaning && !collecting {
		refs = append(refs, o.controller)
	}
	if a := o.anchorMap; a != nil {
		refs = append(refs, metav1.OwnerReference{APIVersion: "v1", Kind: "ConfigMap", Name: a.Name, UID: a.UID})
	}
	return refs
}

// Includes reports whether obj is a child: the owner controls it, or it has no other owner and
// the operator made it for an owner of this name, as after a restore.
func (o *Ownership) Includes(obj client.Object) bool {
	if controller := metav1.GetControllerOfNoCopy(obj); controller != nil {
		return controller.UID == o.controller.UID
	}
	if o.anchorMap != nil && hasOwner(obj, o.anchorMap.UID) {
		return true
	}
	labels := obj.GetLabels()
	// Pods have no managed-by label.
	made := labels[LabelManagedBy] == ManagedBy || obj.GetAnnotations()[v1alpha1.AnnotationRuntimeRevision] != ""
	return made && len(obj.GetOwnerReferences()) == 0 &&
		labels[v1alpha1.LabelRole] == o.anchor.role && labels[o.anchor.nameLabel] == o.owner.GetName()
}

// Adopt adds missing References to child, in place. It ignores objects that are not children.
func (o *Ownership) Adopt(ctx context.Context, child client.Object) error {
	if !o.Includes(child) || child.GetDeletionTimestamp() != nil {
		return nil
	}
	missing := slices.DeleteFunc(o.References(), func(ref metav1.OwnerReference) bool { return hasOwner(child, ref.UID) })
	if len(missing) == 0 {
		return nil
	}
	return o.addOwners(ctx, child, missing)
}

// Ensure is Keeper.Ensure with adoption. It sets the owner references of a namespaced desired.
func (o *Ownership) Ensure(ctx context.Context, desired client.Object) (bool, error) {
	if desired.GetNamespace() == "" {
		return o.shared.Ensure(ctx, desired)
	}
	desired.SetOwnerReferences(o.References())
	claim := func(observed client.Object) (bool, error) { return o.Includes(observed), o.Adopt(ctx, observed) }
	return o.keeper.ensure(ctx, desired, claim)
}

// Remove is Keeper.Remove for any object that Includes accepts.
func (o *Ownership) Remove(ctx context.Context, unwanted client.Object) error {
	return o.keeper.remove(ctx, unwanted, o.Includes)
}

func (o *Ownership) addOwners(ctx context.Context, child client.Object, refs []metav1.OwnerReference) error {
	if err := o.verifyOwner(ctx); err != nil {
		return err
	}
	// A strategic merge patch would re-encode the immutable data of a ControllerRevision.
	before := client.MergeFromWithOptions(child.DeepCopyObject().(client.Object), client.MergeFromWithOptimisticLock{})
	child.SetOwnerReferences(slices.Concat(child.GetOwnerReferences(), refs))
	err := o.keeper.Client.Patch(ctx, child, before)
	if apierrors.IsConflict(err) {
		return ErrStale
	}
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("adopting %s: %w", child.GetName(), err)
	}
	return nil
}

// verifyOwner reads the owner past the cache, so that a stale view cannot undo an orphan deletion.
func (o *Ownership) verifyOwner(ctx context.Context) error {
	if o.ownerVerified {
		return nil
	}
	live, err := o.keeper.observe(ctx, o.keeper.Live, o.owner)
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("reading %s: %w", o.owner.GetName(), err)
	}
	if err != nil || live.GetUID() != o.owner.GetUID() || (live.GetDeletionTimestamp() != nil) != o.deleting() {
		return ErrStale
	}
	o.ownerVerified = true
	return nil
}

func hasOwner(obj client.Object, uid types.UID) bool {
	return slices.ContainsFunc(obj.GetOwnerReferences(), func(ref metav1.OwnerReference) bool { return ref.UID == uid })
}
