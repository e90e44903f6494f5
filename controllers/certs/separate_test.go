package certs

import (
	"bytes"
	"context"
	"crypto/x509"
	"errors"
	"testing"
	"time"

	"github.com/go-logr/logr"
	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	certutil "k8s.io/client-go/util/cert"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/seeds"
)

var separateKey = types.NamespacedName{Namespace: "workpulling-system", Name: "workpulling-scaler-tls"}

const separateHost = "workpulling-scaler.workpulling-system.svc"

func newSeparate(c client.Client, authority *Authority, clock *clocktesting.FakeClock) *Separate {
	return &Separate{
		Authority: authority, Keeper: children.Keeper{Client: c, Live: c}, Secret: separateKey, Hosts: []string{separateHost}, Clock: clock,
		Log: logr.Discard(),
	}
}

func ensureSeparate(t *testing.T, s *Separate) (wrote bool) {
	t.Helper()
	wrote, err := s.Ensure(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return wrote
}

func readSeparate(t *testing.T, c client.Client) (data map[string][]byte, leaf *x509.Certificate) {
	t.Helper()
	var secret corev1.Secret
	if err := c.Get(t.Context(), separateKey, &secret); err != nil {
		t.Fatal(err)
	}
	have, err := decodeKeyPair(secret.Data["tls.crt"], secret.Data["tls.key"])
	if err != nil {
		t.Fatal(err)
	}
	return secret.Data, have.cert
}

func TestASeparateCertificate(t *testing.T) {
	c, clock := newClientAndClock(t)
	authority := newAuthority(t, c, clock)
	s := newSeparate(c, authority, clock)
	if !ensureSeparate(t, s) {
		t.Error("it says that it wrote nothing")
	}
	first, leaf := readSeparate(t, c)
	if err := leaf.VerifyHostname(separateHost); err != nil {
		t.Error(err)
	}
	if !bytes.Equal(first["ca.crt"], trustedPEM(t, authority)) {
		t.Error("ca.crt does not verify the authority's servers")
	}
	if ensureSeparate(t, s) {
		t.Error("it writes what is there")
	}
	clock.Step(leafLifetime/2 + backdate)
	ensureSeparate(t, s)
	renewed, _ := readSeparate(t, c)
	if bytes.Equal(renewed["tls.crt"], first["tls.crt"]) {
		t.Error("half of the life is over and the certificate was not renewed")
	}
	s.Hosts = []string{"another.host"}
	ensureSeparate(t, s)
	if _, leaf := readSeparate(t, c); leaf.VerifyHostname("another.host") != nil {
		t.Error("a certificate for the wrong host was kept")
	}
	for name, damage := range map[string]func(map[string][]byte){
		"key":    func(data map[string][]byte) { data["tls.key"] = []byte("x") },
		"bundle": func(data map[string][]byte) { delete(data, "ca.crt") },
	} {
		var secret corev1.Secret
		if err := c.Get(t.Context(), separateKey, &secret); err != nil {
			t.Fatal(err)
		}
		damage(secret.Data)
		if err := c.Update(t.Context(), &secret); err != nil {
			t.Fatal(err)
		}
		ensureSeparate(t, s)
		if data, _ := readSeparate(t, c); !bytes.Equal(data["ca.crt"], first["ca.crt"]) {
			t.Errorf("the %s was damaged, and is", name)
		}
	}
}

func TestASecretOfSomebodyElseIsLeftAlone(t *testing.T) {
	c, clock := newClientAndClock(t)
	theirs := &corev1.Secret{
		Namespace: separateKey.Namespace, Name: separateKey.Name, Data: map[string][]byte{"password": []byte("x")},
	}
	if err := c.Create(t.Context(), theirs); err != nil {
		t.Fatal(err)
	}
	_, err := newSeparate(c, newAuthority(t, c, clock), clock).Ensure(t.Context())
	if taken := (*children.NameConflictError)(nil); !errors.As(err, &taken) {
		t.Errorf("error %v", err)
	}
	var after corev1.Secret
	if err := c.Get(t.Context(), separateKey, &after); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(theirs.Data, after.Data); diff != "" {
		t.Errorf("(-before +after):\n%s", diff)
	}
}

// Trust is called first, and its failure does not keep the server from its certificate.
func TestTrustIsPublishedBeforeTheCertificate(t *testing.T) {
	c, clock := newClientAndClock(t)
	s := newSeparate(c, newAuthority(t, c, clock), clock)
	s.Trust = func(ctx context.Context, bundle []byte) (bool, error) {
		if err := c.Get(ctx, separateKey, &corev1.Secret{}); err == nil {
			t.Error("the server has a certificate before anybody can verify it")
		}
		if !bytes.Equal(bundle, trustedPEM(t, s.Authority)) {
			t.Error("Trust got other roots than the authority's")
		}
		return false, errors.New("refused")
	}
	if _, err := s.Ensure(t.Context()); err == nil {
		t.Error("no error although Trust failed")
	}
	readSeparate(t, c)
	s.Trust = func(context.Context, []byte) (bool, error) { return true, nil }
	if !ensureSeparate(t, s) {
		t.Error("it says that it wrote nothing")
	}
}

// separateServer holds what a Separate's server has mounted, and the roots that Trust published.
type separateServer struct {
	published []byte
	leaf      *x509.Certificate
	roots     *x509.CertPool
	every     time.Duration
	next      time.Time
}

// During a rotation, clients never refuse the server and the server never refuses the operator.
func TestRotationOfASeparateCertificate(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	for range 2 {
		seed := seeds.New(t)
		f := newCluster(t, seed, 3*time.Minute)
		a := &separateServer{every: f.randomDuration(kubeletLag)}
		f.separate = func(authority *Authority) *Separate {
			s := newSeparate(f.c, authority, f.clock)
			s.Trust = func(_ context.Context, bundle []byte) (bool, error) {
				wrote := !bytes.Equal(a.published, bundle)
				a.published = bundle
				return wrote, nil
			}
			return s
		}
		f.changeLeader()
		ensureSeparate(t, f.rotation.Separate)
		f.onStep = func() {
			if f.random.IntN(3) == 0 {
				ensureSeparate(t, f.rotation.Separate)
			}
			f.verifySeparateServer(a)
		}
		first := f.current()
		f.requestRotation(f.clock.Now().UTC().Format(time.RFC3339))
		f.runFor(40*time.Minute, true)
		if len(f.refused) > 0 {
			t.Errorf("seed %d: refused: %v", seed, f.refused)
		}
		if phase := f.rotation.Issuer.Authority.Phase(); phase != PhaseNone || f.current().Equal(first) {
			t.Errorf("seed %d: phase %s", seed, phase)
		}
		if a.leaf.CheckSignatureFrom(f.current()) != nil {
			t.Errorf("seed %d: it serves with a certificate of the former authority", seed)
		}
		if published := parseRoots(a.published); len(published) != 1 || !published[0].Equal(f.current()) {
			t.Errorf("seed %d: %d authorities are trusted in the end", seed, len(published))
		}
	}
}

// A rotation waits for a certificate that cannot be replaced.
func TestRotationWaitsForASeparateCertificate(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	f := newCluster(t, 1, 3*time.Minute)
	f.separate = func(authority *Authority) *Separate { return newSeparate(f.c, authority, f.clock) }
	f.changeLeader()
	ensureSeparate(t, f.rotation.Separate)
	f.requestRotation(f.clock.Now().UTC().Format(time.RFC3339))
	f.runFor(20*time.Minute, false)
	if phase := f.rotation.Issuer.Authority.Phase(); phase != PhaseNone {
		t.Fatalf("phase %s", phase)
	}
	data, _ := readSeparate(t, f.c)
	f.requestRotation(f.clock.Now().UTC().Format(time.RFC3339))
	f.rotation.Separate.Keeper.Client = secretPatchRefuser{f.c}
	for range 600 {
		f.clock.Step(syncInterval)
		_ = f.rotation.Step(t.Context()) // fails because the patch is refused
	}
	if phase := f.rotation.Issuer.Authority.Phase(); phase == PhaseNone {
		t.Error("the authority was withdrawn that signed what serves")
	}
	if after, _ := readSeparate(t, f.c); !bytes.Equal(data["tls.crt"], after["tls.crt"]) {
		t.Error("it was written")
	}
}

// secretPatchRefuser refuses to patch the separate Secret.
type secretPatchRefuser struct{ client.Client }

func (k secretPatchRefuser) Patch(ctx context.Context, obj client.Object, patch client.Patch, options ...client.PatchOption) error {
	if client.ObjectKeyFromObject(obj) == separateKey {
		return errors.New("refused")
	}
	return k.Client.Patch(ctx, obj, patch, options...)
}

// verifySeparateServer updates the server's mount if that is due, and records failing handshakes.
func (f *cluster) verifySeparateServer(a *separateServer) {
	f.t.Helper()
	now := f.clock.Now()
	if !now.Before(a.next) {
		data, leaf := readSeparate(f.t, f.c)
		roots, err := certutil.NewPoolFromBytes(data["ca.crt"])
		if err != nil {
			f.t.Fatal(err)
		}
		a.leaf, a.roots, a.next = leaf, roots, now.Add(a.every)
	}
	if _, err := a.leaf.Verify(x509.VerifyOptions{DNSName: separateHost, Roots: poolOf(parseRoots(a.published)), CurrentTime: now}); err != nil {
		f.refused["the separate server"] = true
	}
	for _, replica := range []*Authority{f.rotation.Issuer.Authority, f.follower} {
		own, err := replica.Certificate(Leaf{CommonName: "operator", Hosts: []string{"operator"}, Usage: x509.ExtKeyUsageServerAuth})
		if err != nil {
			f.t.Fatal(err)
		}
		if _, err := own.Leaf.Verify(x509.VerifyOptions{DNSName: "operator", Roots: a.roots, CurrentTime: now}); err != nil {
			f.refused["the operator, by the separate server"] = true
		}
	}
}
