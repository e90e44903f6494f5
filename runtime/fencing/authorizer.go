package fencing

import (
	"context"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/runtime/transport"
)

// authorizer checks submitters' permissions on a flow's jobs by LocalSubjectAccessReview.
type authorizer struct {
	namespace, flow string
	client          AccessReviewer
	cache           *reviewCache
	grants          *grantStore
}

func newAuthorizer(o Options, client AccessReviewer, saveWithin func(time.Duration)) *authorizer {
	return &authorizer{namespace: o.Namespace, flow: o.Flow, client: client, cache: newReviewCache(o.Clock), grants: newGrantStore(saveWithin)}
}

// restore loads an earlier process's grants as stale results, which count only if a review fails.
// It skips grants from the future, which mean that the clock was changed.
func (a *authorizer) restore(saved []grant) {
	for _, g := range saved {
		if permission, ok := g.permission(); ok && !g.At.After(a.cache.clock.Now()) {
			a.grants.confirmed[permission] = g
			a.cache.results.Add(permission, reviewResult{who: identity{inApp: g.App}, at: g.At})
		}
	}
}

// authorize returns no error if who may use verb on the flow's jobs, and says whether who is part of the
// flow's app. Both are one cached answer, so that a caller keeps its identity for as long as its permission
// holds in an outage.
func (a *authorizer) authorize(ctx context.Context, token, verb string, who identity) (inApp bool, _ error) {
	permission := permissionDigest(verb, token)
	granted, err := a.cache.get(ctx, permission, a.recentGrant, func(ctx context.Context) (reviewResult, error) {
		review, err := a.client.ReviewAccess(ctx, a.newReview(who, verb))
		if err != nil {
			return reviewResult{}, err
		}
		if !review.Status.Allowed {
			a.grants.remove(permission)
			return reviewResult{refusal: refuse(transport.LabelForbidden, retryLater, a.forbiddenText(who.user.Username, verb))}, nil
		}
		share, err := a.client.ReviewAccess(ctx, a.newReview(who, transport.VerbShare))
		if err != nil {
			return reviewResult{}, err
		}
		a.grants.confirm(permission, grant{At: a.cache.clock.Now(), App: share.Status.Allowed})
		return reviewResult{who: identity{inApp: share.Status.Allowed}}, nil
	})
	return granted.inApp, err
}

// recentGrant is the fallback in an outage: a permission holds for maxGrantAge, a refusal does not.
func (a *authorizer) recentGrant(stale reviewResult) *reviewResult {
	if stale.at.IsZero() || stale.refusal != nil || a.cache.clock.Since(stale.at) >= maxGrantAge {
		return nil
	}
	return &stale
}

func (a *authorizer) newReview(who identity, verb string) *authorizationv1.LocalSubjectAccessReview {
	extra := make(map[string]authorizationv1.ExtraValue, len(who.user.Extra))
	for name, values := range who.user.Extra {
		extra[name] = authorizationv1.ExtraValue(values)
	}
	return &authorizationv1.LocalSubjectAccessReview{
		Namespace: a.namespace,
		Spec: authorizationv1.SubjectAccessReviewSpec{
			User: who.user.Username, UID: who.user.UID, Groups: who.user.Groups, Extra: extra,
			ResourceAttributes: &authorizationv1.ResourceAttributes{
				Namespace: a.namespace, Verb: verb, Group: v1alpha1.GroupVersion.Group, Version: "*",
				Resource: "workpullingflows", Subresource: "jobs", Name: a.flow,
			},
		},
	}
}

// forbiddenText names the right that a user lacks. The Guard adds the remedy.
func (a *authorizer) forbiddenText(user, verb string) string {
	return user + " may not " + verb + " workpullingflows/jobs of " + a.flow + " in namespace " + a.namespace
}
