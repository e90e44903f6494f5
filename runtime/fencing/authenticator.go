package fencing

import (
	"context"
	"sync/atomic"
	"time"

	"k8s.io/utils/lru"

	"github.com/workpulling/workpulling/runtime/transport"
)

// tokenAuthenticator turns the tokens of one kind of caller into identities.
type tokenAuthenticator struct {
	forWorkers    bool // otherwise for submitters
	audience      string
	keys          *keyCache
	verified      *lru.Cache // of verifiedToken, by token digest
	reviews       *tokenReviews
	objects       *objectLookup // set for workers
	offlineChecks atomic.Uint64 // tokens that passed verification by signature
}

// verifiedToken is the cached result of verifying a valid token.
type verifiedToken struct {
	who        identity
	expires    time.Time
	generation uint64 // of the keys that verified it
}

// authenticate verifies a token offline, with the cluster's keys. It uses a TokenReview if there
// are no usable keys. If the keys are now denied to us, it uses them only when the review fails.
func (a *tokenAuthenticator) authenticate(ctx context.Context, token string) (identity, error) {
	keys := a.keys.currentOrRefreshed(ctx)
	hash := tokenDigest(token)
	// A cached token has passed precheck, and decoding it again would cost more than all the rest.
	if _, verified := a.verified.Get(hash); !verified && a.reviews.cache.last(hash).at.IsZero() {
		if status := precheck(token, a.audience, keys.serverAudiences); status != tokenOK {
			return identity{}, refusalFor(status, a.audience)
		}
	}
	if !keys.usable(a.keys.clock.Now()) {
		return a.reviews.review(ctx, token)
	}
	if keys.denied {
		if who, err := a.reviews.review(ctx, token); !isUndecided(err) {
			return who, err
		}
	}
	return a.authenticateWithKeys(ctx, token, hash)
}

// authenticateWithKeys verifies a token offline, and has it reviewed if the keys cannot decide.
func (a *tokenAuthenticator) authenticateWithKeys(ctx context.Context, token string, hash digest) (identity, error) {
	keys := a.keys.current()
	who, expires, status := a.verifyCached(token, hash, keys)
	if status == tokenUnknownKey && keys.matchesIssuer(token) && !keys.incomplete() {
		if err := a.keys.refreshForUnknownKey(ctx, keys); err != nil {
			return identity{}, err
		}
		keys = a.keys.current()
		who, expires, status = a.verifyCached(token, hash, keys)
	}
	switch status {
	case tokenOK:
		a.offlineChecks.Add(1)
		return who, a.checkRevocation(ctx, token, hash)
	case tokenExpired:
		if a.forWorkers && a.couldNotBeRenewed(ctx, keys, who, expires) {
			a.offlineChecks.Add(1)
			return who, nil
		}
	case tokenOtherIssuer:
		who, err := a.reviews.review(ctx, token)
		if !hasLabel(err, transport.LabelTokenInvalid) { // for which our own reason is more precise
			return who, err
		}
	case tokenOtherObject:
		return a.reviews.review(ctx, token)
	case tokenMalformed, tokenUnknownKey, tokenForged:
		return a.authenticateUnverified(ctx, token, status, keys)
	case tokenLegacy, tokenDefaultAudience, tokenOtherAudience, tokenNotYetValid, tokenBadClaims:
	}
	return identity{}, refusalFor(status, a.audience)
}

// authenticateUnverified handles a token that no key of the set has signed. Only a review can
// accept it, and only two kinds of token get one.
func (a *tokenAuthenticator) authenticateUnverified(ctx context.Context, token string, status tokenStatus, keys keyState) (identity, error) {
	switch ourIssuer := keys.matchesIssuer(token); {
	case ourIssuer && status == tokenUnknownKey:
		return a.reviewUnknownKey(ctx, token, keys)
	case !ourIssuer && !a.forWorkers: // a submitter need not be a ServiceAccount
		return a.reviews.review(ctx, token)
	case !ourIssuer && status != tokenMalformed:
		return identity{}, refusalFor(tokenOtherIssuer, a.audience)
	}
	return identity{}, refusalFor(status, a.audience)
}

// verifyCached is keyState.verify with a cache of the valid tokens.
func (a *tokenAuthenticator) verifyCached(token string, hash digest, keys keyState) (identity, time.Time, tokenStatus) {
	now := a.keys.clock.Now()
	if entry, ok := a.verified.Get(hash); ok {
		if v := entry.(verifiedToken); v.generation == keys.generation && keys.serverTime(now).Before(v.expires) {
			return v.who, v.expires, tokenOK
		}
	}
	who, expires, status := keys.verify(token, a.audience, now)
	if status == tokenOK {
		a.verified.Add(hash, verifiedToken{who: who, expires: expires, generation: keys.generation})
	}
	return who, expires, status
}

// reviewUnknownKey handles a token of the cluster's issuer whose key is not in the key set. Some
// API servers, reportedly those of EKS, sign with keys that they do not publish. Until that is
// proven, such tokens cost one review for each fetch of the set, however many arrive.
func (a *tokenAuthenticator) reviewUnknownKey(ctx context.Context, token string, keys keyState) (identity, error) {
	if !keys.incomplete() {
		if granted := a.keys.takeTrialReview(); !granted {
			return identity{}, refusalFor(tokenUnknownKey, a.audience)
		}
	}
	who, err := a.reviews.review(ctx, token)
	if err == nil {
		a.keys.noteUnpublished(token)
		return who, nil
	}
	if !keys.incomplete() || hasLabel(err, transport.LabelTokenInvalid) {
		return identity{}, refusalFor(tokenUnknownKey, a.audience)
	}
	return identity{}, err
}

// checkRevocation refuses a submitter whose pod or ServiceAccount was deleted, which a signature
// cannot show. Workers are exempt, because the Guard looks up their pods itself.
func (a *tokenAuthenticator) checkRevocation(ctx context.Context, token string, hash digest) error {
	if a.forWorkers {
		return nil
	}
	if err := a.reviews.confirm(ctx, token, hash); !isUndecided(err) {
		return err
	}
	return nil
}

// couldNotBeRenewed reports whether an expired token is the newest that the kubelet can have given
// a worker.
func (a *tokenAuthenticator) couldNotBeRenewed(ctx context.Context, keys keyState, who identity, expires time.Time) bool {
	pod := a.objects.knownPod(ctx, who.podName, who.podUID)
	return expiredDuringDeletion(pod, expires) || a.expiredDuringOutage(ctx, keys, expires)
}

// expiredDuringOutage reports whether a token was valid when the keys were last fetched, and the
// API server is unreachable, which it tests by a fetch. The kubelet cannot renew a token then.
func (a *tokenAuthenticator) expiredDuringOutage(ctx context.Context, keys keyState, expires time.Time) bool {
	if keys.serverTime(keys.fetchedAt).Add(-leeway).After(expires) {
		return false
	}
	err := a.keys.refreshOnDemand(ctx)
	latest := a.keys.current()
	return err != nil && latest.generation == keys.generation && latest.fetchErr != nil && !latest.denied
}
