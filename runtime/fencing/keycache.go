package fencing

import (
	"context"
	"encoding/json"
	"errors"
	"strings"
	"sync"
	"time"

	"github.com/go-logr/logr"
	"golang.org/x/sync/singleflight"
	"k8s.io/utils/clock"
)

const (
	// keyRefreshInterval, plus up to as much jitter, bounds how long a removed key stays valid.
	keyRefreshInterval = 5 * time.Minute
	// minKeyFetchInterval limits the fetches that callers' tokens can cause.
	minKeyFetchInterval = 30 * time.Second
	// firstKeyRetry is the pause after a failed fetch, and doubles up to minKeyFetchInterval. It is
	// short so that an API server that restarts with a new key does not delay its first tokens.
	firstKeyRetry = time.Second
	// maxKeyAge is how long keys are used without a successful fetch. An outage must not stop the
	// flow, but a key that was withdrawn during one must not stay valid for ever.
	maxKeyAge       = 24 * time.Hour
	keyFetchTimeout = 5 * time.Second
	// ignoredClockSkew allows for the Date header, which has whole seconds.
	ignoredClockSkew = 5 * time.Second
)

var (
	errNotFetchedYet   = errors.New("the API server was not asked yet")
	errFetchedRecently = errors.New("the key set was fetched too recently")
)

// keyState is an immutable view of the cluster's keys and of the last attempt to fetch them.
type keyState struct {
	set             *keySet
	issuer          string        // of our own token
	serverAudiences []string      // of our own token
	fetchedAt       time.Time     // by our clock
	serverAhead     time.Duration // of the API server's clock, relative to ours
	generation      uint64        // grows with each fetch, which invalidates cached verifications
	fetchErr        error         // why the last fetch failed
	denied          bool          // fetchErr is a denial and not an outage
	unpublishedKey  string        // id of a key that the cluster signs with and the set lacks
}

// incomplete reports whether the cluster is known to sign with a key that the set lacks.
func (s keyState) incomplete() bool { return s.unpublishedKey != "" }

func (s keyState) usable(now time.Time) bool {
	return s.set != nil && s.issuer != "" && now.Sub(s.fetchedAt) < maxKeyAge
}

// serverTime converts our time to the API server's, to which the times in tokens refer.
func (s keyState) serverTime(ours time.Time) time.Time { return ours.Add(s.serverAhead) }

// verify calls verifyToken with these keys. now is by our clock.
func (s keyState) verify(token, audience string, now time.Time) (identity, time.Time, tokenStatus) {
	want := expectedClaims{issuer: s.issuer, audience: audience, serverAudiences: s.serverAudiences, now: s.serverTime(now)}
	return verifyToken(token, s.set, want)
}

// matchesIssuer reports whether a token claims, without proof, to come from the cluster's issuer.
// Only then is its unknown key worth a fetch.
func (s keyState) matchesIssuer(token string) bool {
	issuer, _ := unverifiedClaims(token)
	return issuer == s.issuer
}

// savedKeys is the body of the keys' state file.
type savedKeys struct {
	JWKS json.RawMessage `json:"jwks"`
	// Issuer and Audiences are those of our own token.
	Issuer    string   `json:"issuer"`
	Audiences []string `json:"audiences"`
	// At is the time of the fetch by the API server's clock, which was Ahead of ours.
	At    time.Time     `json:"at"`
	Ahead time.Duration `json:"ahead"`
}

// keyCache fetches, refreshes and saves the public keys of the cluster's ServiceAccount tokens.
type keyCache struct {
	source   KeySource
	ownToken func() (string, error)
	clock    clock.PassiveClock
	random   func() float64
	log      logr.Logger
	fetches  singleflight.Group

	fileMu sync.Mutex // held from before new keys become visible until they are saved
	file   stateFile

	mu              sync.Mutex
	state           keyState
	nextRefresh     time.Time
	nextOnDemand    time.Time // the earliest time at which a token may cause a fetch
	retryPause      time.Duration
	trialGeneration uint64 // the last generation whose trial review was taken
}

// load reads the keys that an earlier process saved. A missing file is not an error.
func (k *keyCache) load() error {
	var saved savedKeys
	if ok, err := k.file.read(&saved); !ok {
		return err
	}
	set, err := parseKeys(saved.JWKS)
	if err != nil {
		return err
	}
	fetchedAt := saved.At.Add(-saved.Ahead)
	if fetchedAt.After(k.clock.Now().Add(keyRefreshInterval)) {
		return errors.New("the saved key set is dated in the future: this machine's clock was changed")
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	k.state = keyState{
		set: set, issuer: saved.Issuer, serverAudiences: saved.Audiences,
		fetchedAt: fetchedAt, serverAhead: saved.Ahead, generation: 1, fetchErr: errNotFetchedYet,
	}
	return nil
}

func (k *keyCache) current() keyState {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state
}

// currentOrRefreshed is current, after a refresh if the keys are unusable and one is due.
func (k *keyCache) currentOrRefreshed(ctx context.Context) keyState {
	if state := k.current(); state.usable(k.clock.Now()) {
		return state
	}
	if k.refreshDue() {
		k.refresh(ctx)
	}
	return k.current()
}

func (k *keyCache) refreshDue() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	return !k.clock.Now().Before(k.nextRefresh)
}

// refresh fetches the keys. A failure shows in keyState.fetchErr.
func (k *keyCache) refresh(ctx context.Context) { _ = k.shareFetch(ctx, k.fetch) }

// refreshOnDemand fetches the keys because of a caller's token, but not before nextOnDemand.
// Scheduled fetches do not count, or a key that appears just after one would be refused meanwhile.
func (k *keyCache) refreshOnDemand(ctx context.Context) error {
	return k.shareFetch(ctx, func(ctx context.Context) error {
		if k.untilOnDemand() > 0 {
			return errFetchedRecently
		}
		k.mu.Lock()
		k.nextOnDemand = k.clock.Now().Add(minKeyFetchInterval)
		k.mu.Unlock()
		return k.fetch(ctx)
	})
}

// refreshForUnknownKey tries to get newer keys than stale. If it cannot, the check is undecided.
func (k *keyCache) refreshForUnknownKey(ctx context.Context, stale keyState) error {
	switch err := k.refreshOnDemand(ctx); {
	case err == nil || k.current().generation != stale.generation:
		return nil
	case errors.Is(err, errFetchedRecently):
		refusal := undecided("the token names a signing key that is not known yet; the key set of the cluster is read again soon")
		refusal.RetryAfter = max(retrySoon, k.untilOnDemand())
		return refusal
	default:
		return undecided("the token names a signing key that is not known, and the key set cannot be read: " + shortCause(err))
	}
}

func (k *keyCache) untilOnDemand() time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	return max(0, k.nextOnDemand.Sub(k.clock.Now()))
}

// shareFetch runs fetch once for all concurrent callers. It continues if they give up.
func (k *keyCache) shareFetch(ctx context.Context, fetch func(context.Context) error) error {
	pending := k.fetches.DoChan("", func() (any, error) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), keyFetchTimeout)
		defer cancel()
		return nil, fetch(ctx)
	})
	select {
	case result := <-pending:
		return result.Err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// fetch reads the keys from the API server, and the expected issuer from our own token.
func (k *keyCache) fetch(ctx context.Context) error {
	started := k.clock.Now()
	raw, date, err := k.source.FetchKeys(ctx)
	if err != nil {
		return k.noteFailure(err)
	}
	set, err := parseKeys(raw)
	if err != nil {
		return k.noteFailure(err)
	}
	own, err := k.ownToken()
	own = strings.TrimSpace(own)
	issuer, audiences := unverifiedClaims(own) // trusted, because the kubelet wrote it
	if err != nil || issuer == "" {
		return k.noteFailure(errors.New("our own token is unreadable or has no issuer"))
	}
	k.install(started, savedKeys{JWKS: raw, Issuer: issuer, Audiences: audiences, At: date}, set, keyID(own))
	return nil
}

// install makes fetched keys current and saves them. ownKey is the key id of our own token.
func (k *keyCache) install(started time.Time, fetched savedKeys, set *keySet, ownKey string) {
	k.fileMu.Lock()
	defer k.fileMu.Unlock()
	k.mu.Lock()
	now, before := k.clock.Now(), k.state
	next := keyState{set: set, issuer: fetched.Issuer, serverAudiences: fetched.Audiences, fetchedAt: now, generation: before.generation + 1}
	next.unpublishedKey = set.firstMissing(ownKey, before.unpublishedKey)
	midRequest := started.Add(now.Sub(started) / 2)
	if ahead := fetched.At.Sub(midRequest); !fetched.At.IsZero() && ahead.Abs() > ignoredClockSkew {
		next.serverAhead = ahead
	}
	k.state, k.retryPause = next, 0
	k.nextRefresh = now.Add(keyRefreshInterval + jitter(k.random, keyRefreshInterval))
	k.mu.Unlock()
	if before.fetchErr != nil && before.set != nil || before.denied {
		k.log.Info("The key set of the cluster can be read again: tokens are verified with it")
	}
	if next.serverAhead.Abs() > leeway && before.serverAhead.Abs() <= leeway {
		k.log.Info("The clock of this node differs from the API server's; using the API server's to check tokens", "ahead", next.serverAhead.String())
	}
	fetched.At, fetched.Ahead = next.serverTime(now).Round(0), next.serverAhead
	if err := k.file.write(fetched); err != nil && !errors.Is(err, errNoStateDir) {
		k.log.Error(err, "Cannot save the key set, which a restart during an API server outage needs")
	}
}

// noteFailure records a failed fetch, schedules the next one and returns err. The old keys stay.
func (k *keyCache) noteFailure(err error) error {
	denied := isDenial(err)
	k.mu.Lock()
	before := k.state
	k.state.fetchErr, k.state.denied = err, denied
	wait := minKeyFetchInterval
	if !denied {
		k.retryPause = min(max(2*k.retryPause, firstKeyRetry), minKeyFetchInterval)
		k.nextOnDemand = k.clock.Now().Add(k.retryPause)
		if before.set == nil {
			wait = k.retryPause
		}
	}
	k.nextRefresh = k.clock.Now().Add(wait + jitter(k.random, wait/2))
	k.mu.Unlock()
	if denied && !before.denied {
		k.log.Info("The API server denies access to its key set; trying TokenReviews instead", "cause", err.Error())
	} else if !denied && before.fetchErr == nil && before.set != nil {
		k.log.Info("The key set of the cluster cannot be read; using the cached keys", "cause", shortCause(err), "for", maxKeyAge.String())
	}
	return err
}

// takeTrialReview returns true once for each generation of the keys.
func (k *keyCache) takeTrialReview() bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	first := k.trialGeneration != k.state.generation
	k.trialGeneration = k.state.generation
	return first
}

// noteUnpublished records the key of a token that the API server accepts, if the set lacks it.
func (k *keyCache) noteUnpublished(token string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.state.unpublishedKey = k.state.set.firstMissing(k.state.unpublishedKey, keyID(token))
}

// closeFile waits for a write in progress and prevents further ones. A fetch outlives its callers,
// so it can end after the Guard has stopped.
func (k *keyCache) closeFile() {
	k.fileMu.Lock()
	defer k.fileMu.Unlock()
	k.file = stateFile{}
}
