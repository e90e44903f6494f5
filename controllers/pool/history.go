package pool

import (
	"context"
	"fmt"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/json"
	"k8s.io/utils/ptr"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
)

// revisionOf builds the ControllerRevision of the pool's spec, without a revision number.
func revisionOf(pool *v1alpha1.WorkerPool, hash string) (*appsv1.ControllerRevision, error) {
	data, err := json.Marshal(podbuilder.RevisionOf(pool))
	if err == nil {
		data, err = sortKeys(data)
	}
	if err != nil {
		return nil, fmt.Errorf("encoding the revision: %w", err)
	}
	labels := podbuilder.WorkerLabels(pool)
	labels[v1alpha1.LabelRevision] = hash
	revision := &appsv1.ControllerRevision{
		Namespace: pool.Namespace, Name: pool.Name + "-" + hash, Labels: labels,
		OwnerReferences: []metav1.OwnerReference{controllerRef(pool)},
		Data:            runtime.RawExtension{Raw: data},
	}
	if cause, found := pool.Annotations[v1alpha1.AnnotationChangeCause]; found {
		metav1.SetMetaDataAnnotation(&revision.ObjectMeta, v1alpha1.AnnotationChangeCause, cause)
	}
	if http := pool.Spec.Handler.HTTP; http != nil {
		address, err := json.Marshal(v1alpha1.HTTPHandlerSpec{Port: http.Port, Path: http.Path})
		if err != nil {
			return nil, fmt.Errorf("encoding the handler: %w", err)
		}
		metav1.SetMetaDataAnnotation(&revision.ObjectMeta, v1alpha1.AnnotationHTTPHandler, string(address))
	}
	return revision, nil
}

// sortKeys encodes data as a strategic merge patch does. The garbage collector removes owner
// references with such a patch, which fails if it changes a byte of a revision's immutable data.
func sortKeys(data []byte) ([]byte, error) {
	var tree map[string]any
	if err := json.Unmarshal(data, &tree); err != nil {
		return nil, err
	}
	return json.Marshal(tree)
}

// ensureRevision records the spec as a ControllerRevision before any worker of it exists. As in a
// Deployment, a revision that is used again gets the highest number. Writes are based on a live read,
// because a stale cache could make the numbers decrease.
func (r *Reconciler) ensureRevision(ctx context.Context, o *observation) error {
	want, err := revisionOf(o.pool, o.snapshot.Revision)
	if err != nil {
		return err
	}
	for _, read := range []historyReader{r.cachedHistory, r.liveHistory} {
		history, err := read(ctx, o.pool)
		if err != nil {
			return err
		}
		same, err := matchesRecorded(history, want)
		if err != nil {
			return err
		}
		if !same {
			o.recordCollision(want)
			return nil
		}
		want.Revision = revisionNumber(history, want.Name)
		if upToDate(history, want) {
			return nil
		}
	}
	return r.writeRevision(ctx, o, want)
}

// writeRevision creates or updates the revision. It checks for a collision again, because lists miss a
// revision that has lost its labels.
func (r *Reconciler) writeRevision(ctx context.Context, o *observation, want *appsv1.ControllerRevision) error {
	var existing appsv1.ControllerRevision
	err := r.Live.Get(ctx, client.ObjectKeyFromObject(want), &existing)
	if client.IgnoreNotFound(err) != nil {
		return fmt.Errorf("reading revision %s: %w", want.Name, err)
	}
	if err == nil && o.ownership.Includes(&existing) {
		same, err := matchesRecorded([]appsv1.ControllerRevision{existing}, want)
		if err != nil {
			return err
		}
		if !same {
			o.recordCollision(want)
			return nil
		}
	}
	_, err = o.ownership.Ensure(ctx, want)
	return err
}

// recordTriedRevisions annotates the older revisions that have had a ready worker, and sets
// o.untried. The status remembers only the last good one, and an undo can return to any.
func (r *Reconciler) recordTriedRevisions(ctx context.Context, o *observation) error {
	s := o.snapshot
	history, err := r.cachedHistory(ctx, o.pool)
	if err != nil {
		return err
	}
	tried := map[string]bool{s.lastGood: true, o.pool.Status.LastGoodRevision: true}
	for _, w := range filter(s.Workers, Worker.served) {
		tried[w.Revision] = true
	}
	for i := range history {
		revision := &history[i]
		hash := history[i].Labels[v1alpha1.LabelRevision]
		switch {
		case metav1.HasAnnotation(revision.ObjectMeta, v1alpha1.AnnotationTried):
			tried[hash] = true
		case tried[hash] && hash != s.Revision:
			before := client.MergeFrom(revision.DeepCopy())
			metav1.SetMetaDataAnnotation(&revision.ObjectMeta, v1alpha1.AnnotationTried, "true")
			if err := client.IgnoreNotFound(r.Client.Patch(ctx, revision, before)); err != nil {
				return fmt.Errorf("annotating revision %s: %w", revision.Name, err)
			}
		}
	}
	o.untried = s.desired() == 0 && !tried[s.Revision]
	return nil
}

// historyReader lists the revisions of a pool, the oldest first.
type historyReader func(context.Context, *v1alpha1.WorkerPool) ([]appsv1.ControllerRevision, error)

func (r *Reconciler) cachedHistory(ctx context.Context, pool *v1alpha1.WorkerPool) ([]appsv1.ControllerRevision, error) {
	return historyOf(ctx, r.Client, pool, client.MatchingFields{indexPool: pool.Name})
}

func (r *Reconciler) liveHistory(ctx context.Context, pool *v1alpha1.WorkerPool) ([]appsv1.ControllerRevision, error) {
	return historyOf(ctx, r.Live, pool, client.MatchingLabels{v1alpha1.LabelPool: pool.Name})
}

func historyOf(ctx context.Context, reader client.Reader, pool *v1alpha1.WorkerPool, selector client.ListOption) ([]appsv1.ControllerRevision, error) {
	var list appsv1.ControllerRevisionList
	if err := reader.List(ctx, &list, client.InNamespace(pool.Namespace), selector); err != nil {
		return nil, fmt.Errorf("listing the revisions: %w", err)
	}
	return podbuilder.History(pool, list.Items), nil
}

// findRevision returns the pool's revision with a hash, or nil.
func (r *Reconciler) findRevision(ctx context.Context, pool *v1alpha1.WorkerPool, hash string) (*appsv1.ControllerRevision, error) {
	for _, read := range []historyReader{r.cachedHistory, r.liveHistory} {
		history, err := read(ctx, pool)
		if err != nil {
			return nil, err
		}
		for i := range history {
			if history[i].Labels[v1alpha1.LabelRevision] == hash {
				return &history[i], nil
			}
		}
	}
	return nil, nil
}

// matchesRecorded returns false if history has a revision with the same name and other data.
func matchesRecorded(history []appsv1.ControllerRevision, want *appsv1.ControllerRevision) (bool, error) {
	for i := range history {
		if history[i].Name == want.Name {
			return podbuilder.SameRevision(history[i].Data.Raw, want.Data.Raw)
		}
	}
	return true, nil
}

// revisionNumber returns the named revision's number if it is the highest, or else the next number.
func revisionNumber(history []appsv1.ControllerRevision, name string) int64 {
	var own, highest int64
	for i := range history {
		if history[i].Name == name {
			own = history[i].Revision
		} else {
			highest = max(highest, history[i].Revision)
		}
	}
	if own > highest {
		return own
	}
	return highest + 1
}

// upToDate says whether nothing has to be written.
func upToDate(history []appsv1.ControllerRevision, want *appsv1.ControllerRevision) bool {
	i := slices.IndexFunc(history, func(c appsv1.ControllerRevision) bool { return c.Name == want.Name })
	if i < 0 || history[i].Revision != want.Revision {
		return false
	}
	for key, value := range want.Labels {
		if history[i].Labels[key] != value {
			return false
		}
	}
	for key, value := range want.Annotations {
		if history[i].Annotations[key] != value {
			return false
		}
	}
	return true
}

// recordCollision blocks pod creation, because pods of two revisions would have the same hash.
func (o *observation) recordCollision(want *appsv1.ControllerRevision) {
	o.snapshot.Unrecorded = true
	o.reconcileProblem = flowstate.New(v1alpha1.ReasonRevisionCollision,
		"ControllerRevision "+want.Name+" holds another template or other flows with the same hash",
		"change anything in spec.template, for example an annotation, to get another one")
}

// pruneRevisions deletes the oldest revisions beyond the limit. Those in use do not count.
func (r *Reconciler) pruneRevisions(ctx context.Context, o *observation) error {
	if o.pool.DeletionTimestamp != nil {
		return nil
	}
	history, err := r.cachedHistory(ctx, o.pool)
	if err != nil {
		return err
	}
	for _, revision := range o.snapshot.revisionsToPrune(history, int(ptr.Deref(o.pool.Spec.RevisionHistoryLimit, v1alpha1.DefaultRevisionHistoryLimit))) {
		err := r.Client.Delete(ctx, &revision, client.Preconditions{UID: &revision.UID})
		if err != nil && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err) {
			return fmt.Errorf("deleting revision %s: %w", revision.Name, err)
		}
	}
	return nil
}

// usedRevisions returns the revisions that workers have or may get.
func (s Snapshot) usedRevisions() map[string]bool {
	used := map[string]bool{s.Revision: true, s.targetRevision(): true, s.lastGood: true}
	for _, w := range s.Workers {
		used[w.Revision] = true
	}
	delete(used, "")
	return used
}

// revisionsToPrune returns the unused revisions beyond the history limit, oldest first.
func (s Snapshot) revisionsToPrune(history []appsv1.ControllerRevision, limit int) []appsv1.ControllerRevision {
	used := s.usedRevisions()
	free := slices.DeleteFunc(slices.Clone(history), func(c appsv1.ControllerRevision) bool {
		return used[c.Labels[v1alpha1.LabelRevision]] || c.DeletionTimestamp != nil
	})
	return free[:max(0, len(free)-limit)]
}
