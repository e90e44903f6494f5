package pool

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/runtime/transport"
)

const (
	// submitHolds is how long it counts that an account may not submit, and trapHolds that it may, so that a repair shows soon.
	submitHolds = 5 * time.Minute
	trapHolds   = time.Minute
	// scaledHolds is how long it counts that a ScaledObject targets the pool, or that nobody knows. That none does counts for one decision.
	scaledHolds = time.Minute
	// questionTimeout bounds one question to the API server.
	questionTimeout = 10 * time.Second
)

// scaledObjects is KEDA's kind.
var scaledObjects = schema.GroupVersionKind{Group: "keda.sh", Version: "v1alpha1", Kind: "ScaledObjectList"}

// reply is an answer of the API server that is remembered.
type reply struct {
	// name is what was found, unknown why nothing is known. Empty for neither.
	name, unknown string
	at            time.Time
}

func (r reply) holds(now time.Time, long time.Duration) bool {
	return !r.at.IsZero() && now.Sub(r.at) < long
}

// submitHolds is how long the answer about the right to submit counts.
func (r reply) submitHolds() time.Duration {
	switch {
	case r.unknown != "":
		return scaleRetry
	case r.name != "":
		return trapHolds
	}
	return submitHolds
}

// trap is why a pool without workers might never be woken: its own workers may submit, so the app that does may be among them, or a flow
// takes no job without a worker. unknown is why that is not known.
func (r *Reconciler) trap(ctx context.Context, o *observation, known *remembered) (trap, unknown string) {
	if strict := o.strict(); len(strict) > 0 {
		return fmt.Sprintf("the last worker stays: flow %q takes jobs only while a worker has room for them, so none could wake the pool; "+
			"raise the flow's spec.backlog", strict[0]), ""
	}
	if r.Confined {
		return "", "" // a confined operator may not ask
	}
	account := o.model().ServiceAccount()
	for _, s := range o.sources {
		answer := r.maySubmit(ctx, o.pool.Namespace, s.name, account, known)
		if answer.unknown != "" {
			return "", answer.unknown
		}
		if answer.name != "" {
			return fmt.Sprintf("the last worker stays: ServiceAccount %q of the workers may submit to flow %q, and an app that submits from a pool without "+
				"workers could not wake it; run that app elsewhere and take the right to create workpullingflows/jobs from the account, or give the pool another account",
				account, answer.name), ""
		}
	}
	return "", ""
}

// maySubmit asks whether an account may submit to a flow; the reply has the flow's name where it may.
func (r *Reconciler) maySubmit(ctx context.Context, namespace, flow, account string, known *remembered) reply {
	key, now := flow+"/"+account, r.Clock.Now()
	if last := known.scale.submit[key]; last.holds(now, last.submitHolds()) {
		return last
	}
	ctx, cancel := context.WithTimeout(ctx, questionTimeout)
	defer cancel()
	review := &authorizationv1.SubjectAccessReview{Spec: authorizationv1.SubjectAccessReviewSpec{
		User:   "system:serviceaccount:" + namespace + ":" + account,
		Groups: []string{"system:serviceaccounts", "system:serviceaccounts:" + namespace, "system:authenticated"},
		ResourceAttributes: &authorizationv1.ResourceAttributes{
			Namespace: namespace, Verb: transport.VerbCreate, Group: v1alpha1.GroupVersion.Group, Resource: "workpullingflows", Subresource: "jobs", Name: flow,
		},
	}}
	answer := reply{at: now}
	switch err := r.Direct.Create(ctx, review); {
	case err != nil:
		answer.unknown = fmt.Sprintf("whether the workers may submit to flow %q cannot be asked: %s", flow, cause(err))
	case review.Status.Allowed:
		answer.name = flow
	}
	if known.scale.submit == nil {
		known.scale.submit = map[string]reply{}
	}
	known.scale.submit[key] = answer
	return answer
}

// scaledObject asks whether a ScaledObject targets the pool; the reply has its name where one does. Where KEDA is not installed there is none.
func (r *Reconciler) scaledObject(ctx context.Context, pool *v1alpha1.WorkerPool, known *remembered) reply {
	now := r.Clock.Now()
	if last := known.scale.scaled; last.name+last.unknown != "" && last.holds(now, scaledHolds) {
		return last
	}
	answer := reply{at: now}
	switch found, err := r.findScaledObject(ctx, pool); {
	case err != nil:
		answer.unknown = "whether a ScaledObject of KEDA targets the pool cannot be asked: " + cause(err)
	case found != nil:
		answer.name = found.GetName()
	}
	known.scale.scaled = answer
	return answer
}

// pausedBy returns what keeps KEDA from waking the pool, or "". If the API server does not say,
// nothing does: waiting jobs matter more than a pause that may not exist.
func (r *Reconciler) pausedBy(ctx context.Context, pool *v1alpha1.WorkerPool, known *remembered) string {
	now := r.Clock.Now()
	if last := known.scale.paused; last.name != "" && last.holds(now, scaleRetry) {
		return last.name
	}
	known.scale.paused = reply{at: now}
	if found, _ := r.findScaledObject(ctx, pool); found != nil {
		if annotation := pauseAnnotation(found.GetAnnotations()); annotation != "" {
			known.scale.paused.name = fmt.Sprintf("ScaledObject %s has the annotation %s", found.GetName(), annotation)
		}
	}
	return known.scale.paused.name
}

// pauseAnnotation returns the annotation by which KEDA holds a workload at zero, or "".
func pauseAnnotation(annotations map[string]string) string {
	const replicas = "autoscaling.keda.sh/paused-replicas"
	if _, found := annotations[replicas]; found {
		return replicas
	}
	for _, key := range []string{"autoscaling.keda.sh/paused", "autoscaling.keda.sh/paused-scale-out"} {
		value, found := annotations[key]
		// KEDA reads a value that is not a boolean as true.
		if paused, err := strconv.ParseBool(value); found && (paused || err != nil) {
			return key
		}
	}
	return ""
}

// findScaledObject returns the ScaledObject that targets the pool. It returns nil if there is none
// or KEDA is not installed.
func (r *Reconciler) findScaledObject(ctx context.Context, pool *v1alpha1.WorkerPool) (*unstructured.Unstructured, error) {
	ctx, cancel := context.WithTimeout(ctx, questionTimeout)
	defer cancel()
	var list unstructured.UnstructuredList
	list.SetGroupVersionKind(scaledObjects)
	if err := r.Direct.List(ctx, &list, client.InNamespace(pool.Namespace)); err != nil && !meta.IsNoMatchError(err) && !apierrors.IsNotFound(err) {
		return nil, err
	}
	for _, item := range list.Items {
		if targets(targetOf(item, "apiVersion"), targetOf(item, "kind"), targetOf(item, "name"), pool) {
			return &item, nil
		}
	}
	return nil, nil
}

// targetOf is a field of what a ScaledObject scales. Empty where it is absent.
func targetOf(scaledObject unstructured.Unstructured, field string) string {
	text, _, _ := unstructured.NestedString(scaledObject.Object, "spec", "scaleTargetRef", field)
	return text
}

// cause is an error in words that stay the same while it lasts.
func cause(err error) string {
	if apierrors.IsForbidden(err) {
		return "the operator lacks the right"
	}
	if reason := apierrors.ReasonForError(err); reason != "" {
		return "the API server says " + string(reason)
	}
	return "the API server does not answer"
}

// targets says whether a reference names the pool.
func targets(apiVersion, kind, name string, pool *v1alpha1.WorkerPool) bool {
	return kind == v1alpha1.KindWorkerPool && name == pool.Name && strings.HasPrefix(apiVersion, v1alpha1.GroupVersion.Group+"/")
}
