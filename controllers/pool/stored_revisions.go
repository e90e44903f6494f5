package pool

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
)

// This file reads the revisions and statuses that the operator of release 0.1.0 has stored.

// detachUnsortedRevisions recreates the revisions of earlier releases with sorted keys and no
// controller. They would block a foreground or orphan deletion of the pool: see sortKeys.
func (r *Reconciler) detachUnsortedRevisions(ctx context.Context, pool *v1alpha1.WorkerPool) error {
	collecting := slices.Contains(pool.Finalizers, metav1.FinalizerOrphanDependents) || slices.Contains(pool.Finalizers, metav1.FinalizerDeleteDependents)
	if pool.DeletionTimestamp == nil || !collecting {
		return nil
	}
	history, err := r.liveHistory(ctx, pool)
	if err != nil {
		return err
	}
	for _, revision := range history {
		sorted, err := sortKeys(revision.Data.Raw)
		if err != nil || bytes.Equal(sorted, revision.Data.Raw) {
			continue
		}
		replacement := revision.DeepCopy()
		replacement.UID = ""
		replacement.ResourceVersion = ""
		replacement.Data.Raw = sorted
		replacement.OwnerReferences = slices.DeleteFunc(replacement.OwnerReferences, func(ref metav1.OwnerReference) bool { return ref.UID == pool.UID })
		// Client would wait forever for its cache to see a revision that has lost our label.
		if err := client.IgnoreNotFound(r.Direct.Delete(ctx, &revision, client.Preconditions{UID: &revision.UID})); err != nil {
			return fmt.Errorf("deleting revision %s: %w", revision.Name, err)
		}
		if err := r.Direct.Create(ctx, replacement); err != nil {
			return fmt.Errorf("recreating revision %s: %w", revision.Name, err)
		}
	}
	return nil
}

// goodRevisionBeforeUpgrade returns the current revision of a ready pool whose status predates
// lastGoodRevision, or "". A pool that is scaled to zero has no ready worker to take it from.
func goodRevisionBeforeUpgrade(status *v1alpha1.WorkerPoolStatus) string {
	upgraded := meta.FindStatusCondition(status.Conditions, v1alpha1.ConditionRolledOut) == nil
	if upgraded && meta.IsStatusConditionTrue(status.Conditions, v1alpha1.ConditionReady) {
		return status.CurrentRevision
	}
	return ""
}
