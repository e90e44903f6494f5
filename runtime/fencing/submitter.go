package fencing

import (
	"context"
	"errors"
	"fmt"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/workpulling/workpulling/runtime/transport"
)

// AuthenticateSubmitter accepts any user with a token of our audience whom RBAC allows the verb on
// the flow's jobs. Without RBAC, the flow's producers may create and get, its sources create, and
// the workers of its pools with spec.jobsMaySubmit have the verbs of the app.
func (g *Guard) AuthenticateSubmitter(ctx context.Context, token, verb string) (transport.Submitter, error) {
	who, err := g.submitters.authenticate(ctx, token)
	if hasLabel(err, transport.LabelTokenExpired) && isAppVerb(verb) {
		return g.authenticateExpired(ctx, token, err)
	}
	if err != nil {
		return transport.Submitter{}, err
	}
	var from origin
	if isAppVerb(verb) {
		from = g.findOrigin(ctx, who)
	}
	isSource, isOutbox := g.isSource(who)
	switch {
	case verb != transport.VerbBrowse && isProducerPod(from.pod, who, g.options.StatefulSet):
		return transport.Submitter{Subject: who.user.Username, Member: true}, nil
	case g.isSubmittingWorker(who, from):
		return transport.Submitter{Subject: who.user.Username, App: true}, nil
	case verb == transport.VerbCreate && isSource:
		return transport.Submitter{Subject: who.user.Username, App: isOutbox}, nil
	}
	inApp, err := g.authorizer.authorize(ctx, token, verb, who)
	if err != nil {
		return transport.Submitter{}, g.explain(err, who, verb, from)
	}
	return transport.Submitter{Subject: who.user.Username, App: inApp || isOutbox}, nil
}

// isAppVerb reports whether spec.jobsMaySubmit and `workpulling connect` grant a verb.
func isAppVerb(verb string) bool {
	return verb == transport.VerbCreate || verb == transport.VerbGet || verb == transport.VerbBrowse
}

// authenticateExpired lets a worker submit with a token that the kubelet could not renew, for as
// long as it could register with it. Every other caller gets the refusal expired.
func (g *Guard) authenticateExpired(ctx context.Context, token string, expired error) (transport.Submitter, error) {
	who, err := g.workers.authenticate(ctx, token)
	if err != nil || !g.isSubmittingWorker(who, g.findOrigin(ctx, who)) {
		return transport.Submitter{}, expired
	}
	return transport.Submitter{Subject: who.user.Username, App: true}, nil
}

// origin is the pod of a submitter in the flow's namespace, and the pool that controls it. Either
// can be nil.
type origin struct {
	pod  *metav1.PartialObjectMetadata
	pool *unstructured.Unstructured
	// undecided is set if a lookup failed.
	undecided error
}

func (g *Guard) findOrigin(ctx context.Context, who identity) origin {
	if !who.isPodIn(g.options.Namespace) {
		return origin{}
	}
	pod, err := g.objects.findPod(ctx, who.podName, who.podUID)
	if pod == nil || string(pod.UID) != who.podUID {
		return origin{undecided: err}
	}
	owner := metav1.GetControllerOfNoCopy(pod)
	if owner == nil || !isWorkerPool(owner) {
		return origin{pod: pod}
	}
	pool, err := g.objects.findPoolOfAnyFlow(ctx, owner)
	if pool == nil || pool.GetUID() != owner.UID {
		return origin{pod: pod, undecided: err}
	}
	return origin{pod: pod, pool: pool}
}

// isSubmittingWorker reports whether the caller is a worker of the flow whose pool lets it submit.
// The pool's spec decides, and no mark on the pod, which anyone who may patch pods could set.
func (g *Guard) isSubmittingWorker(who identity, from origin) bool {
	return from.pool != nil && jobsMaySubmit(from.pool) && namesFlow(from.pool, g.options.Flow) && g.classifyWorker(who, from.pod) == nil
}

// classifyWorker applies a worker's checks of the token and the pod.
func (g *Guard) classifyWorker(who identity, pod *metav1.PartialObjectMetadata) *transport.Refusal {
	if refusal := classifyToken(who, g.options.Namespace, g.options.AllowedServiceAccounts()); refusal != nil {
		return refusal
	}
	_, refusal := classifyPod(pod, who, g.keys.current().serverTime(g.options.Clock.Now()))
	return refusal
}

func (g *Guard) isSource(who identity) (isSource, isOutbox bool) {
	if g.options.IsSource == nil || !who.isPodIn(g.options.Namespace) {
		return false, false
	}
	return g.options.IsSource(who.serviceAccount)
}

// explain adds the remedy to RBAC's refusal of a ServiceAccount. That refusal is not final while
// the caller's pool is unknown.
func (g *Guard) explain(err error, who identity, verb string, from origin) error {
	refusal, ok := errors.AsType[*transport.Refusal](err)
	if !ok || refusal.Label != transport.LabelForbidden || !strings.HasPrefix(who.user.Username, "system:serviceaccount:") {
		return err
	}
	if from.undecided != nil {
		return from.undecided
	}
	explained := *refusal // the original is cached
	explained.Reason += "; " + g.remedy(who, verb, from)
	return &explained
}

func (g *Guard) remedy(who identity, verb string, from origin) string {
	connect := fmt.Sprintf("run `workpulling connect %s -n %s", g.options.Flow, g.options.Namespace)
	switch {
	case !isAppVerb(verb):
		return "that takes a Role with this verb"
	case who.namespace != g.options.Namespace:
		return connect + " --app-namespace " + who.namespace + " --deployment NAME`"
	case from.pool == nil:
		return connect + " --deployment NAME`"
	case !namesFlow(from.pool, g.options.Flow):
		return connect + " --pool " + from.pool.GetName() + "`"
	}
	if refusal := g.classifyWorker(who, from.pod); refusal != nil {
		return "spec.jobsMaySubmit does not apply, because " + refusal.Reason
	}
	return "set `jobsMaySubmit: Enabled` in the spec of the WorkerPool " + from.pool.GetName()
}
