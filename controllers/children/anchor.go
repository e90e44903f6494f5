package children

import (
	"context"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/handler"
	"sigs.k8s.io/controller-runtime/pkg/reconcile"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/internal/usermetadata"
)

const (
	anchorSuffix = "anchor"
	markerSuffix = "cascade"
)

// Anchor names two empty ConfigMaps that keep children alive until their owner's finalizer is done.
//
// The anchor has no owner and is a second owner of every child. Foreground deletion ignores the
// owner's finalizers, but it spares a child that has another owner.
//
// The marker belongs to the owner alone. Only orphan deletion leaves it without an owner, so it
// records that policy even if no operator runs at the time.
type Anchor struct {
	owner           types.NamespacedName
	role, nameLabel string
}

// FlowAnchor returns the Anchor of a flow.
func FlowAnchor(flow types.NamespacedName) Anchor {
	return Anchor{flow, v1alpha1.RoleProducer, v1alpha1.LabelFlow}
}

// PoolAnchor returns the Anchor of a pool.
func PoolAnchor(pool types.NamespacedName) Anchor {
	return Anchor{pool, v1alpha1.RoleWorker, v1alpha1.LabelPool}
}

// WatchAnchors enqueues the owners of the anchors that have the given role.
func WatchAnchors(role string) handler.EventHandler {
	return handler.EnqueueRequestsFromMapFunc(func(_ context.Context, obj client.Object) []reconcile.Request {
		owner := types.NamespacedName{Namespace: obj.GetNamespace(), Name: obj.GetLabels()[v1alpha1.LabelAnchorOf]}
		if owner.Name == "" || obj.GetLabels()[v1alpha1.LabelRole] != role {
			return nil
		}
		return []reconcile.Request{{NamespacedName: owner}}
	})
}

// SweepAnchor deletes the anchor and marker of an owner that is gone, for example because its
// finalizer was removed by hand. kind is an empty object of the owner's type.
func (k Keeper) SweepAnchor(ctx context.Context, a Anchor, kind client.Object) error {
	if anchor, marker, err := a.read(ctx, k.Client); err != nil || anchor == nil && marker == nil {
		return err
	}
	if err := k.Live.Get(ctx, a.owner, kind); !apierrors.IsNotFound(err) {
		return err
	}
	anchor, marker, err := a.read(ctx, k.Live)
	if err != nil {
		return err
	}
	if err := k.deleteConfigMap(ctx, anchor, isOrphaned(marker)); err != nil {
		return err
	}
	return k.deleteConfigMap(ctx, marker, false)
}

func (a Anchor) configMap(suffix string) *corev1.ConfigMap {
	return &corev1.ConfigMap{
		Namespace: a.owner.Namespace, Name: a.owner.Name + "-" + a.role + "-" + suffix,
		Labels: map[string]string{LabelManagedBy: ManagedBy, v1alpha1.LabelRole: a.role, v1alpha1.LabelAnchorOf: a.owner.Name},
	}
}

func (a Anchor) read(ctx context.Context, from client.Reader) (anchor, marker *corev1.ConfigMap, err error) {
	if anchor, err = readConfigMap(ctx, from, a.configMap(anchorSuffix)); err != nil {
		return nil, nil, err
	}
	marker, err = readConfigMap(ctx, from, a.configMap(markerSuffix))
	return anchor, marker, err
}

func isOrphaned(marker *corev1.ConfigMap) bool {
	return marker != nil && len(marker.OwnerReferences) == 0
}

// readConfigMap returns nil if want does not exist or its name is taken by something else.
func readConfigMap(ctx context.Context, from client.Reader, want *corev1.ConfigMap) (*corev1.ConfigMap, error) {
	var found corev1.ConfigMap
	if err := client.IgnoreNotFound(from.Get(ctx, client.ObjectKeyFromObject(want), &found)); err != nil {
		return nil, fmt.Errorf("reading ConfigMap %s: %w", want.Name, err)
	}
	if found.Labels[v1alpha1.LabelAnchorOf] == "" || found.Labels[LabelManagedBy] != ManagedBy {
		return nil, nil
	}
	return &found, nil
}

func (k Keeper) createConfigMap(ctx context.Context, want *corev1.ConfigMap) (*corev1.ConfigMap, error) {
	usermetadata.Inherit(want, k.Inherited)
	switch err := k.Client.Create(ctx, want); {
	case err == nil:
		return want, nil
	case !apierrors.IsAlreadyExists(err):
		return nil, fmt.Errorf("creating ConfigMap %s: %w", want.Name, err)
	}
	found, err := readConfigMap(ctx, k.Live, want)
	if err == nil && found == nil {
		return nil, &NameConflictError{Kind: "ConfigMap", Name: want.Name}
	}
	return found, err
}

func (k Keeper) deleteConfigMap(ctx context.Context, found *corev1.ConfigMap, orphan bool) error {
	if found == nil || found.DeletionTimestamp != nil {
		return nil
	}
	policy := metav1.DeletePropagationBackground
	if orphan {
		policy = metav1.DeletePropagationOrphan
	}
	err := k.Client.Delete(ctx, found, client.PropagationPolicy(policy), client.Preconditions{UID: &found.UID})
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("deleting ConfigMap %s: %w", found.Name, err)
	}
	return nil
}
