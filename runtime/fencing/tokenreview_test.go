package fencing

import (
	"context"
	"errors"
	"testing"
	"time"

	authenticationv1 "k8s.io/api/authentication/v1"
	authorizationv1 "k8s.io/api/authorization/v1"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/internal/testkit"
)

// scriptedReviews allows every access, and every token while it has no objection.
type scriptedReviews struct {
	objection string
	away      error
}

func (r *scriptedReviews) ReviewToken(_ context.Context, review *authenticationv1.TokenReview) (*authenticationv1.TokenReview, error) {
	review.Status = authenticationv1.TokenReviewStatus{Authenticated: r.objection == "", Error: r.objection, Audiences: review.Spec.Audiences}
	return review, r.away
}

func (r *scriptedReviews) ReviewAccess(_ context.Context, review *authorizationv1.LocalSubjectAccessReview) (*authorizationv1.LocalSubjectAccessReview, error) {
	review.Status.Allowed = true
	return review, r.away
}

func TestWhatATokenCountsForInAnOutage(t *testing.T) {
	const gone, vague = "[invalid bearer token, service account token has been invalidated]", "[invalid bearer token, context deadline exceeded]"
	for name, c := range map[string]struct {
		objections []string
		counts     bool
	}{
		"good":                     {[]string{""}, true},
		"its pod is gone":          {[]string{"", gone}, false},
		"its account is gone":      {[]string{"", `[invalid bearer token, serviceaccounts "app" not found]`}, false},
		"gone, then a vague no":    {[]string{"", gone, vague}, false},
		"called gone by a mistake": {[]string{"", gone, ""}, true},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Synctest(t, func(t *testing.T) {
				api, clock := &scriptedReviews{}, clocktesting.NewFakeClock(time.Now())
				access := newAuthorizer(Options{Clock: clock}, api, func(time.Duration) {})
				reviews := &tokenReviews{audience: "ours", client: api, cache: access.cache, grants: access.grants}
				maySubmit := func() bool {
					clock.Step(time.Minute)
					if reviews.confirm(t.Context(), "token", tokenDigest("token")) != nil {
						return false
					}
					_, err := access.authorize(t.Context(), "token", "create", identity{})
					return err == nil
				}
				for _, api.objection = range c.objections {
					if got := maySubmit(); got != (api.objection == "") {
						t.Fatalf("with the objection %q it may submit: %v", api.objection, got)
					}
				}
				api.away = errors.New("away")
				if here, next := maySubmit(), len(access.grants.pruneAndList(clock.Now())) > 0; here != c.counts || next != c.counts {
					t.Errorf("it counts in this process: %v, in the next: %v, want %v", here, next, c.counts)
				}
			})
		})
	}
}
