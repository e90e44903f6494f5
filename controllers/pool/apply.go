package pool

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/log"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/controllers/internal/conditions"
	"github.com/workpulling/workpulling/controllers/panics"
	"github.com/workpulling/workpulling/controllers/podbuilder"
	"github.com/workpulling/workpulling/internal/kube/flowstate"
	"github.com/workpulling/workpulling/internal/kube/podhealth"
)

// minStableAge is the age below which a pod that ended makes the next creation back off.
const minStableAge = 2 * time.Minute

// pendingEvent is an Event that is recorded after the status has been written.
type pendingEvent struct {
	kind, reason, action, note string
}

// applyResult collects the Events and requeue requests of one reconcile.
type applyResult struct {
	mu     sync.Mutex
	events []pendingEvent
	// requeue asks for another reconcile soon, because no watch event will trigger one.
	requeue bool
	// markBudgetSpent means that more workers may need safe-to-evict once the budget has refilled.
	markBudgetSpent bool
	// statusDue is how long a status that was held back may still wait; 0 if none was.
	statusDue time.Duration
}

// addEvent adds an Event, or extends the one with the same reason. The recorder would count a second
// one as a repetition of the first, which costs a write and loses its text.
func (o *applyResult) addEvent(kind, reason, action, format string, args ...any) {
	o.mu.Lock()
	defer o.mu.Unlock()
	note := fmt.Sprintf(format, args...)
	if i := slices.IndexFunc(o.events, func(e pendingEvent) bool { return e.reason == reason }); i >= 0 {
		o.events[i].note = conditions.Truncate(o.events[i].note + "; " + note)
		return
	}
	o.events = append(o.events, pendingEvent{kind, reason, action, note})
}

func (o *applyResult) requestRequeue() {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.requeue = true
}

// apply executes the plan. Its steps are independent: one that fails does not stop the others.
func (r *Reconciler) apply(ctx context.Context, pool *v1alpha1.WorkerPool, from inheritance, plan Plan, state *poolState) (*applyResult, error) {
	out := &applyResult{}
	errs := make([]error, len(plan.Steps)+1)
	var group panics.Group
	group.SetLimit(maxConcurrentCalls)
	for i, step := range plan.Steps {
		group.Go(func() error {
			if err := r.applyStep(ctx, pool, step, state, out); err != nil {
				errs[i] = fmt.Errorf("%s of worker %s: %w", step.Verb, step.Worker.Name, err)
			}
			return nil
		})
	}
	// The functions return no error; theirs are in errs.
	_ = group.Wait()
	errs[len(plan.Steps)] = r.create(ctx, pool, from, plan.Create, state, out)
	err := errors.Join(errs...)
	if err != nil {
		state.cacheTrusted = false
	}
	return out, err
}

func (r *Reconciler) applyStep(ctx context.Context, pool *v1alpha1.WorkerPool, step Step, state *poolState, out *applyResult) error {
	w := step.Worker
	state.expectations.begin(w.Name)
	target := controlTarget(pool, &w)
	logger := log.FromContext(ctx).WithValues("pod", w.Name, "podUID", w.UID, "reason", step.Why)
	r.Metrics.Step(pool.Namespace, pool.Name, string(step.Verb))
	switch step.Verb {
	case Remove:
		if w.Age < minStableAge {
			r.BackOff.Next(string(pool.UID), r.Clock.Now())
		}
		out.addEvent(corev1.EventTypeWarning, "WorkerEnded", "Replacing", "Worker %s ended: %s", w.Name, podhealth.TerminalCause(w.pod))
		return r.deletePod(ctx, w)
	case Uncount:
		return r.patchMetadata(ctx, w, map[string]any{v1alpha1.LabelPoolUID: nil}, nil, state)
	case Relabel:
		labels := map[string]any{v1alpha1.LabelPoolUID: string(pool.UID)}
		for key, value := range permanentLabels(pool, w.pod) {
			labels[key] = value
		}
		return r.patchMetadata(ctx, w, labels, nil, state)
	case Release:
		out.requestRequeue()
		cordoned, err := r.Control.CordonIfIdle(ctx, target)
		if err != nil || !cordoned {
			logger.V(1).Info("Leaving a worker that is busy after all", "error", err)
			return nil
		}
		return r.deleteWorker(ctx, pool, step, state, out)
	case Delete, terminate:
		return r.deleteWorker(ctx, pool, step, state, out)
	case Drain:
		out.requestRequeue()
		if !w.Draining || w.node.displaced && !w.markedFor.node {
			if err := r.markDraining(ctx, w, step.Why, state); err != nil {
				return err
			}
			out.addEvent(corev1.EventTypeNormal, "WorkerDraining", "Draining", "Worker %s finishes its jobs and leaves: %s", w.Name, step.Why)
		}
		if state.reach.suspected(w.UID) {
			return nil // planLeaving goes on once the probes have a result
		}
		if w.node.displaced {
			target.Notice.Terminating = true // a node does not say when it will stop
		} else if step.cutOffAfter > 0 {
			target.Notice.Deadline = new(max(step.cutOffAfter-w.DrainingFor, 0))
		}
		if err := r.Control.StartDrain(ctx, target); err != nil {
			// The request is repeated for as long as the pod is marked, and the drain timeout runs already.
			logger.Info("Cannot reach a worker to drain it", "error", err.Error())
		} else if drain := state.drains[w.UID]; drain != nil {
			drain.announced = new(step.cutOffAfter)
			drain.displaced = w.node.displaced
		}
	case Expire:
		out.addEvent(corev1.EventTypeWarning, v1alpha1.ReasonDrainTimedOut, "Deleting", "Worker %s: %s; its jobs run again elsewhere", w.Name, step.Why)
		return r.deletePod(ctx, w, client.GracePeriodSeconds(v1alpha1.DrainGraceMarginSeconds))
	case Replace:
		out.requestRequeue()
		if !r.stillExpired(ctx, pool.Namespace, w, state) {
			return nil
		}
		out.addEvent(corev1.EventTypeWarning, "WorkerReplaced", "Replacing", "Replaced worker %s: %s", w.Name, step.Why)
		return r.deletePod(ctx, w)
	case Restart:
		out.addEvent(corev1.EventTypeWarning, "HandlerHung", "Replacing", "Replaced worker %s: %s", w.Name, step.Why)
		return r.deletePod(ctx, w, client.GracePeriodSeconds(v1alpha1.DrainGraceMarginSeconds))
	case Undrain:
		out.requestRequeue()
		return r.undrain(log.IntoContext(ctx, logger), pool, step, state, out)
	}
	return nil
}

// undrain lets a worker take jobs again, unless the API server shows that its pod is being deleted.
// The cache may not show that yet.
func (r *Reconciler) undrain(ctx context.Context, pool *v1alpha1.WorkerPool, step Step, state *poolState, out *applyResult) error {
	w := step.Worker
	var pod corev1.Pod
	if err := r.Live.Get(ctx, client.ObjectKeyFromObject(w.pod), &pod); err != nil || pod.DeletionTimestamp != nil {
		return client.IgnoreNotFound(err)
	}
	if err := r.Control.Uncordon(ctx, controlTarget(pool, &w)); err != nil {
		log.FromContext(ctx).Info("Cannot reach a worker to take it back", "error", err.Error())
		return nil
	}
	if !w.Draining {
		return nil
	}
	out.addEvent(corev1.EventTypeNormal, "WorkerTakenBack", "Undraining", "Worker %s stays: %s", w.Name, step.Why)
	return r.patchMetadata(ctx, w, map[string]any{v1alpha1.LabelPoolUID: string(pool.UID)}, map[string]any{v1alpha1.AnnotationDraining: nil}, state)
}

// deleteWorker deletes a worker's pod. An idle worker is not marked as draining first: the deletion
// timestamp shows the same, and a pod that exits quickly then needs no patch.
func (r *Reconciler) deleteWorker(ctx context.Context, pool *v1alpha1.WorkerPool, step Step, state *poolState, out *applyResult) error {
	w := step.Worker
	var options []client.DeleteOption
	// A drained worker does not need the part of the default grace period that is for jobs. An app
	// that ignores SIGTERM, as process 1 does by default, would hold its GPU for all of it.
	if drained := w.Started && step.Verb != terminate; drained && pool.Spec.Template.Spec.TerminationGracePeriodSeconds == nil {
		options = append(options, client.GracePeriodSeconds(v1alpha1.DrainGraceMarginSeconds))
	}
	if err := r.deletePod(ctx, w, options...); err != nil {
		return err
	}
	state.expectations.end(w.Name, expectedPod{uid: w.pod.UID, deleted: true})
	out.addEvent(corev1.EventTypeNormal, "WorkerDeleted", "Deleting", "Deleted worker %s of %s: %s", w.Name, pool.Name, step.Why)
	return nil
}

// markDraining removes the pod from the pool's selector and annotates it as draining.
func (r *Reconciler) markDraining(ctx context.Context, w Worker, why string, state *poolState) error {
	return r.patchMetadata(ctx, w, map[string]any{v1alpha1.LabelPoolUID: nil}, map[string]any{v1alpha1.AnnotationDraining: why}, state)
}

// patchMetadata patches labels and annotations; nil removes one. The UID in the patch makes the API server refuse it for another pod.
func (r *Reconciler) patchMetadata(ctx context.Context, w Worker, labels, annotations map[string]any, state *poolState) error {
	metadata := map[string]any{"uid": w.UID, "labels": labels}
	if annotations != nil {
		metadata["annotations"] = annotations
	}
	body, err := json.Marshal(map[string]any{"metadata": metadata})
	if err != nil {
		return fmt.Errorf("encoding the labels: %w", err)
	}
	pod := w.pod.DeepCopy()
	if err := r.Client.Patch(ctx, pod, client.RawPatch(types.MergePatchType, body)); err != nil {
		return client.IgnoreNotFound(err)
	}
	state.expectations.end(w.Name, expectedPod{uid: pod.UID, version: pod.ResourceVersion})
	return nil
}

func (r *Reconciler) deletePod(ctx context.Context, w Worker, options ...client.DeleteOption) error {
	uid := w.pod.UID
	err := r.Client.Delete(ctx, w.pod.DeepCopy(), append(options, client.Preconditions{UID: &uid})...)
	if apierrors.IsConflict(err) {
		// Another pod has the name, so this one is gone.
		return nil
	}
	return client.IgnoreNotFound(err)
}

// create makes n workers, in batches that double, so that a refusal costs one request and not n.
func (r *Reconciler) create(ctx context.Context, pool *v1alpha1.WorkerPool, from inheritance, n int, state *poolState, out *applyResult) error {
	for batch := 1; n > 0; batch *= 2 {
		size := min(batch, n)
		errs := make([]error, size)
		var group panics.Group
		group.SetLimit(maxConcurrentCalls)
		for i := range size {
			group.Go(func() error {
				errs[i] = r.createOne(ctx, pool, from, state, out)
				return nil
			})
		}
		_ = group.Wait()
		if err := cmp.Or(errs...); err != nil {
			return r.handleCreateError(ctx, pool, err, state, out)
		}
		state.refusal = flowstate.Problem{}
		n -= size
	}
	return nil
}

func (r *Reconciler) createOne(ctx context.Context, pool *v1alpha1.WorkerPool, from inheritance, state *poolState, out *applyResult) error {
	pod, err := r.newWorker(ctx, pool, from, slices.Sorted(maps.Keys(state.replacements.badNodes))...)
	if err != nil {
		return err
	}
	state.expectations.begin(pod.Name)
	if err := r.Client.Create(ctx, pod); err != nil {
		return &createError{pod: pod, cause: err}
	}
	state.expectations.end(pod.Name, expectedPod{uid: pod.UID, version: pod.ResourceVersion})
	r.Metrics.Step(pool.Namespace, pool.Name, "Create")
	out.addEvent(corev1.EventTypeNormal, "WorkerCreated", "Creating", "Created worker %s", pod.Name)
	return nil
}

// createError is the failure to create a pod that was built.
type createError struct {
	pod   *corev1.Pod
	cause error
}

func (e *createError) Error() string { return e.cause.Error() }
func (e *createError) Unwrap() error { return e.cause }

// createProblem describes the failure to build or create a pod.
func createProblem(err error) flowstate.Problem {
	if invalid := (*podbuilder.TemplateError)(nil); errors.As(err, &invalid) {
		return flowstate.Problem{Reason: v1alpha1.ReasonTemplateInvalid, Cause: invalid.Error()}
	}
	if failed := (*createError)(nil); errors.As(err, &failed) {
		return podhealth.Refusal(err, failed.pod)
	}
	return flowstate.Problem{Reason: v1alpha1.ReasonReconcileFailed, Cause: err.Error()}
}

// handleCreateError backs off and records the failure for the status. It returns no error, because a
// faster retry would not help.
func (r *Reconciler) handleCreateError(ctx context.Context, pool *v1alpha1.WorkerPool, err error, state *poolState, out *applyResult) error {
	out.requestRequeue()
	if apierrors.IsAlreadyExists(err) {
		return nil
	}
	if children.NamespaceTerminating(err) {
		return nil
	}
	r.BackOff.Next(string(pool.UID), r.Clock.Now())
	problem := createProblem(err)
	if problem.Reason != state.refusal.Reason {
		out.addEvent(corev1.EventTypeWarning, problem.Reason, "Creating", "%s", problem.Message())
	}
	state.refusal = problem
	state.refusedGeneration = pool.Generation
	log.FromContext(ctx).Info("Cannot create a worker", "reason", problem.Reason, "error", err.Error())
	if problem.Reason != v1alpha1.ReasonTemplateInvalid && !podhealth.IsAnswer(err) {
		state.cacheTrusted = false
	}
	return nil
}
