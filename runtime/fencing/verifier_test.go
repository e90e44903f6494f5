package fencing_test

import (
	"net/http"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/google/go-cmp/cmp"
	"k8s.io/client-go/rest"
	clocktesting "k8s.io/utils/clock/testing"

	"github.com/workpulling/workpulling/runtime/fencing"
	"github.com/workpulling/workpulling/runtime/fencing/tokentest"
	"github.com/workpulling/workpulling/runtime/transport"
)

// verifierFixture is a Verifier with its fake API server.
type verifierFixture struct {
	*server
	*fencing.Verifier
	clock *clocktesting.FakePassiveClock
}

func newVerifierFixture(t *testing.T) verifierFixture {
	t.Helper()
	s, clock := newServer(t), clocktesting.NewFakePassiveClock(time.Now())
	s.now = clock.Now
	own := s.keys[0].Sign(t, tokentest.Bound(issuer, "system", "operator", "operator", "o", clock.Now(), time.Hour, issuer))
	v, err := fencing.NewVerifier(&rest.Config{Host: s.URL, Transport: s.transport(), BearerToken: own}, audience, clock, func() float64 { return 0 }, logr.Discard())
	if err != nil {
		t.Fatal(err)
	}
	return verifierFixture{s, v, clock}
}

func (v verifierFixture) claims() tokentest.Claims {
	return tokentest.Bound(issuer, "shop", "orders-producer", "orders-producer-0", "uid", v.clock.Now(), time.Hour, audience)
}

func (v verifierFixture) label(token string) transport.Label {
	v.t.Helper()
	_, err := v.Verify(v.t.Context(), token)
	return labelOf(v.t, err)
}

func TestVerify(t *testing.T) {
	v := newVerifierFixture(t)
	got, err := v.Verify(t.Context(), v.key().Sign(t, v.claims()))
	if err != nil {
		t.Fatal(err)
	}
	want := fencing.PodToken{Namespace: "shop", ServiceAccount: "orders-producer", Pod: "orders-producer-0", PodUID: "uid"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	stranger := tokentest.ECDSA(t, "first") // under the id of a key of the cluster
	for name, c := range map[string]struct {
		token string
		want  transport.Label
	}{
		"nonsense":            {"nonsense", transport.LabelTokenInvalid},
		"another audience":    {v.key().Sign(t, v.claims().With(tokentest.Claims{"aud": "other"})), transport.LabelTokenAudience},
		"for the API server":  {v.key().Sign(t, v.claims().With(tokentest.Claims{"aud": issuer})), transport.LabelTokenDefaultAudience},
		"another issuer":      {v.key().Sign(t, v.claims().With(tokentest.Claims{"iss": "https://other"})), transport.LabelTokenIssuer},
		"an impostor":         {stranger.Sign(t, v.claims()), transport.LabelTokenSignature},
		"not bound to a pod":  {v.key().Sign(t, v.claims().Kubernetes(tokentest.Claims{"pod": nil, "node": nil})), transport.LabelTokenUnbound},
		"bound without a UID": {v.key().Sign(t, v.claims().Kubernetes(tokentest.Claims{"pod": map[string]any{"name": "p"}})), transport.LabelTokenUnbound},
		"expired":             {v.key().Sign(t, v.claims().With(tokentest.Claims{"exp": v.clock.Now().Add(-time.Hour).Unix()})), transport.LabelTokenExpired},
	} {
		if got := v.label(c.token); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
	if n := v.count(pathTokens); n != 0 {
		t.Errorf("%d tokens were reviewed", n)
	}
}

// The first token with a new key causes a fetch, and a removed key fails after the next one.
func TestAVerifierFollowsTheKeys(t *testing.T) {
	v := newVerifierFixture(t)
	old := v.key()
	if got := v.label(old.Sign(t, v.claims())); got != "" {
		t.Fatal(got)
	}
	v.set(func(s *server) { s.keys = []tokentest.Key{tokentest.ECDSA(t, "second")} })
	if got := v.label(v.key().Sign(t, v.claims())); got != "" {
		t.Errorf("a new key just after a scheduled fetch: %q", got)
	}
	v.set(func(s *server) { s.keys = []tokentest.Key{tokentest.ECDSA(t, "third")} })
	if got := v.label(v.key().Sign(t, v.claims())); got != transport.LabelUnavailable {
		t.Errorf("%q within the pause, want a request to try again", got)
	}
	v.clock.SetTime(v.clock.Now().Add(31 * time.Second))
	if got := v.label(v.key().Sign(t, v.claims())); got != "" {
		t.Errorf("a new key: %q", got)
	}
	if got := v.label(old.Sign(t, v.claims())); got != transport.LabelUnavailable {
		t.Errorf("a dropped key: %q just after the set was read, want a request to try again", got)
	}
	v.clock.SetTime(v.clock.Now().Add(31 * time.Second))
	if got := v.label(old.Sign(t, v.claims())); got != transport.LabelTokenKey {
		t.Errorf("a dropped key: %q", got)
	}
	// A known key causes no fetch, so only a scheduled one notices its removal.
	cached := v.key()
	v.set(func(s *server) { s.keys = []tokentest.Key{tokentest.ECDSA(t, "fourth")} })
	v.clock.SetTime(v.clock.Now().Add(11 * time.Minute))
	if got := v.label(cached.Sign(t, v.claims())); got != transport.LabelTokenKey {
		t.Errorf("a dropped key after a scheduled fetch: %q", got)
	}
}

// Keys stay in use for a day of an outage. If they are denied from the start, checks are undecided.
func TestAVerifierWithoutAnAPIServer(t *testing.T) {
	v := newVerifierFixture(t)
	v.set(func(s *server) { s.answers[pathKeys] = http.StatusForbidden })
	if got := v.label(v.key().Sign(t, v.claims())); got != transport.LabelUnavailable {
		t.Errorf("keys that are given to nobody: %q", got)
	}
	v.set(func(s *server) { s.answers[pathKeys] = 0 })
	v.clock.SetTime(v.clock.Now().Add(time.Minute))
	if got := v.label(v.key().Sign(t, v.claims())); got != "" {
		t.Errorf("keys that are given again: %q", got)
	}
	v.set(func(s *server) { s.cut = true })
	v.clock.SetTime(v.clock.Now().Add(23 * time.Hour))
	if got := v.label(v.key().Sign(t, v.claims())); got != "" {
		t.Errorf("in an outage: %q", got)
	}
	v.clock.SetTime(v.clock.Now().Add(2 * time.Hour))
	if got := v.label(v.key().Sign(t, v.claims())); got != transport.LabelUnavailable {
		t.Errorf("after a day of it: %q", got)
	}
}
