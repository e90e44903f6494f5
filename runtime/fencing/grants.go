package fencing

import (
	"cmp"
	"encoding/hex"
	"slices"
	"sync"
	"time"

	"k8s.io/utils/lru"

	"github.com/workpulling/workpulling/runtime/transport"
)

const (
	// maxGrantAge is how long a permission holds if it cannot be reviewed again.
	maxGrantAge = time.Hour
	maxGrants   = 1000
	// grantUpdateInterval keeps a busy submitter from causing a write at every review. In return, a
	// grant can expire that much earlier in the next process.
	grantUpdateInterval = 5 * time.Minute
)

// grant is a saved permission. Key is a hash of the verb and token, so the file reveals no token.
type grant struct {
	Key string    `json:"key"`
	At  time.Time `json:"at"`
	// App is set if the holder is part of the flow's app.
	App bool `json:"app,omitzero"`
}

func (g grant) permission() (digest, bool) {
	raw, err := hex.DecodeString(g.Key)
	if err != nil || len(raw) != len(digest{}) {
		return digest{}, false
	}
	return digest(raw), true
}

// grantStore holds the permissions to save for the next process, which may start during an outage.
type grantStore struct {
	saveWithin func(time.Duration)

	mu        sync.Mutex
	confirmed map[digest]grant
	// revoked holds the permissions of revoked tokens. An access review is about the user and not the
	// token, so one that was in flight at the revocation still succeeds.
	revoked *lru.Cache
}

func newGrantStore(saveWithin func(time.Duration)) *grantStore {
	return &grantStore{saveWithin: saveWithin, confirmed: map[digest]grant{}, revoked: lru.New(cacheEntries)}
}

// confirm records a permission that the API server allowed, unless its token is revoked.
func (s *grantStore) confirm(permission digest, g grant) {
	s.mu.Lock()
	last, known := s.confirmed[permission]
	_, revoked := s.revoked.Get(permission)
	changed := !revoked && (!known || g.App != last.App || g.At.Sub(last.At) >= grantUpdateInterval)
	if changed {
		s.confirmed[permission] = g
	}
	s.mu.Unlock()
	if changed {
		s.saveWithin(saveChangeWithin)
	}
}

func (s *grantStore) remove(permission digest) {
	s.mu.Lock()
	_, known := s.confirmed[permission]
	delete(s.confirmed, permission)
	s.mu.Unlock()
	if known {
		s.saveWithin(saveRemovalWithin)
	}
}

// revokeToken removes and blocks a token's grants, so that the next process does not honour them.
func (s *grantStore) revokeToken(token string) {
	for _, verb := range transport.Verbs() {
		permission := permissionDigest(verb, token)
		s.revoked.Add(permission, nil) // first, so that no confirm can add it back
		s.remove(permission)
	}
}

// reinstateToken unblocks a token: the API server also calls it revoked if reading its pod fails.
func (s *grantStore) reinstateToken(token string) {
	for _, verb := range transport.Verbs() {
		s.revoked.Remove(permissionDigest(verb, token))
	}
}

// pruneAndList returns the newest maxGrants unexpired grants, newest first, and deletes all others.
func (s *grantStore) pruneAndList(now time.Time) (grants []grant) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for permission, g := range s.confirmed {
		if now.Sub(g.At) >= maxGrantAge {
			delete(s.confirmed, permission)
			continue
		}
		grants = append(grants, grant{Key: hex.EncodeToString(permission[:]), At: g.At.UTC().Truncate(time.Second), App: g.App})
	}
	slices.SortFunc(grants, func(a, b grant) int { return cmp.Or(b.At.Compare(a.At), cmp.Compare(a.Key, b.Key)) })
	keep := min(len(grants), maxGrants)
	for _, excess := range grants[keep:] {
		if permission, ok := excess.permission(); ok {
			delete(s.confirmed, permission)
		}
	}
	return grants[:keep]
}
