package fencing

import (
	"context"
	"errors"
	"testing"
	"time"

	authorizationv1 "k8s.io/api/authorization/v1"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/runtime/transport"
)

// sharingReviews allows every access, but the verb share only to those in sharing.
type sharingReviews struct {
	sharing map[string]bool
	away    error
}

func (r *sharingReviews) ReviewAccess(_ context.Context, review *authorizationv1.LocalSubjectAccessReview) (*authorizationv1.LocalSubjectAccessReview, error) {
	review.Status.Allowed = review.Spec.ResourceAttributes.Verb != transport.VerbShare || r.sharing[review.Spec.User]
	return review, r.away
}

func TestATenantAndTheAppKeepTheirIdentitiesInAnOutage(t *testing.T) {
	testkit.Synctest(t, func(t *testing.T) {
		api, clock := &sharingReviews{sharing: map[string]bool{"web": true, "left": true}}, clocktesting.NewFakeClock(time.Now())
		start := func() *authorizer { return newAuthorizer(Options{Clock: clock}, api, func(time.Duration) {}) }
		check := func(when string, a *authorizer, want map[string]bool) {
			t.Helper()
			clock.Step(time.Minute)
			for user, wanted := range want {
				var who identity
				who.user.Username = user
				if inApp, err := a.authorize(t.Context(), user, transport.VerbCreate, who); inApp != wanted || err != nil {
					t.Errorf("%s, %s is part of the app: %v, with the error %v", when, user, inApp, err)
				}
			}
		}
		first := start()
		check("at first", first, map[string]bool{"web": true, "tenant": false, "left": true, "joined": false})
		api.sharing = map[string]bool{"web": true, "joined": true}
		changed := map[string]bool{"web": true, "tenant": false, "left": false, "joined": true}
		check("after a change of the roles", first, changed)
		api.away = errors.New("away")
		check("in an outage", first, changed)
		next := start()
		next.restore(first.grants.pruneAndList(clock.Now()))
		check("after a restart in the outage", next, changed)
	})
}
