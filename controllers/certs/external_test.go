package certs

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"
	"sigs.k8s.io/controller-runtime/pkg/client/interceptor"

	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/certmanager"
	"github.com/workpulling/workpulling/test/seeds"
)

var corporate = IssuerRef{Group: "cert-manager.io", Kind: "ClusterIssuer", Name: "corporate"}

// externalFixture is a cluster in which one producer gets its certificates from cert-manager.
type externalFixture struct {
	t       *testing.T
	c       client.WithWatch
	clock   *clocktesting.FakeClock
	manager *certmanager.Manager
	issuer  *Issuer
	serving Serving
}

func requestObject() *unstructured.Unstructured {
	obj := &unstructured.Unstructured{}
	obj.SetGroupVersionKind(certmanager.Kind)
	return obj
}

func newCA(t *testing.T, now time.Time) *certmanager.CA {
	t.Helper()
	ca, err := certmanager.NewCA("corporate", now)
	if err != nil {
		t.Fatal(err)
	}
	return ca
}

func newExternalFixture(t *testing.T) *externalFixture {
	t.Helper()
	c, clock := clientBuilder().Build(), clocktesting.NewFakeClock(time.Now().Truncate(time.Second))
	f := &externalFixture{
		t: t, c: c, clock: clock,
		manager: &certmanager.Manager{Client: c, Clock: clock, Issuers: map[string]*certmanager.CA{"corporate": newCA(t, clock.Now())}},
		issuer: &Issuer{
			Authority: newAuthority(t, c, clock), Keeper: children.Keeper{Client: c, Live: c}, Clock: clock, Pause: 3 * time.Minute,
			Outside: &Outside{Ref: corporate, Client: c},
		},
		serving: Serving{
			Namespace: "media", Entry: "a", Hosts: []string{"a.media.svc"},
			Owner: metav1.OwnerReference{APIVersion: "workpulling.dev/v1alpha1", Kind: "WorkPullingFlow", Name: "a", UID: "uid-a"},
		},
	}
	return f
}

func (f *externalFixture) ensure() Issued {
	f.t.Helper()
	out, err := f.issuer.Ensure(f.t.Context(), f.serving)
	if err != nil {
		f.t.Fatal(err)
	}
	if out.RenewIn <= 0 {
		f.t.Errorf("Ensure wants to be called again in %s", out.RenewIn)
	}
	return out
}

// runFor lets cert-manager and the operator work for d.
func (f *externalFixture) runFor(d time.Duration) (out Issued) {
	f.t.Helper()
	for end := f.clock.Now().Add(d); f.clock.Now().Before(end); f.clock.Step(time.Second) {
		out = f.ensure()
		if err := f.manager.Answer(f.t.Context()); err != nil {
			f.t.Fatal(err)
		}
	}
	return out
}

func (f *externalFixture) secret() map[string][]byte {
	f.t.Helper()
	secret, err := f.issuer.cachedSecret(f.t.Context(), "media")
	if err != nil {
		f.t.Fatal(err)
	}
	return secret.Data
}

func (f *externalFixture) entry() entry { return readEntry(f.secret(), "a") }

func (f *externalFixture) trusted() []*x509.Certificate {
	f.t.Helper()
	bundle, err := f.issuer.readBundle(f.t.Context(), "media")
	if err != nil {
		f.t.Fatal(err)
	}
	return parseRoots(bundle)
}

func (f *externalFixture) trusts(cert *x509.Certificate) bool {
	return len(without([]*x509.Certificate{cert}, f.trusted())) == 0
}

func TestParseIssuerRef(t *testing.T) {
	for text, want := range map[string]IssuerRef{
		"":                         {},
		"ClusterIssuer/corporate":  corporate,
		"Issuer/team-a":            {"cert-manager.io", "Issuer", "team-a"},
		"Issuer.cert-manager.io/x": {"cert-manager.io", "Issuer", "x"},
		"AWSPCAClusterIssuer.awspca.cert-manager.io/pca": {"awspca.cert-manager.io", "AWSPCAClusterIssuer", "pca"},
	} {
		got, err := ParseIssuerRef(text)
		if err != nil || got != want {
			t.Errorf("%q: %+v, %v", text, got, err)
		}
		if again, err := ParseIssuerRef(got.String()); err != nil || again != got {
			t.Errorf("%q does not come back from %q: %v", text, got, err)
		}
	}
	for _, text := range []string{"corporate", "ClusterIssuer/", "/corporate", "Certificate/x", "ClusterIssuer.cert-manager.io/Not A Name", "A./x", "clusterissuer/x"} {
		if got, err := ParseIssuerRef(text); err == nil {
			t.Errorf("%q passes for %+v", text, got)
		}
	}
}

// A new producer waits for cert-manager, and gets the same hosts and lifetime as from the operator's CA.
func TestAnExternalIssuerIssuesTheCertificate(t *testing.T) {
	f := newExternalFixture(t)
	if out := f.ensure(); out.Missing == "" || !out.Expires.IsZero() || out.News {
		t.Errorf("before anybody was asked: %+v", out)
	}
	if out := f.runFor(5 * time.Second); out.Missing != "" || out.Trouble != "" {
		t.Fatalf("after the answer: %+v", out)
	}
	cert, err := verify(f.entry().cert, f.entry().key, poolOf(f.trusted()), f.serving.Hosts, f.clock.Now())
	if err != nil || cert.CheckSignatureFrom(f.manager.Issuers["corporate"].Cert()) != nil {
		t.Fatal("the certificate is not the issuer's, or its peers refuse it")
	}
	if out := f.ensure(); out.RenewIn < 14*24*time.Hour || !out.Expires.Equal(cert.NotAfter) || cert.NotAfter.Sub(f.clock.Now()) < 29*24*time.Hour {
		t.Errorf("renewed in %s, valid until %s", out.RenewIn, out.Expires)
	}
	asked := requestObject()
	if err := f.c.Get(t.Context(), types.NamespacedName{Namespace: "media", Name: "a"}, asked); err != nil {
		t.Fatal(err)
	}
	if owners := asked.GetOwnerReferences(); len(owners) != 1 || owners[0].UID != "uid-a" {
		t.Errorf("the request belongs to %v", owners)
	}
	if usages, _, _ := unstructured.NestedStringSlice(asked.Object, "spec", "usages"); fmt.Sprint(usages) != "[digital signature server auth]" {
		t.Errorf("usages %v", usages)
	}
	first := f.entry()
	f.clock.Step(leafLifetime/2 + time.Minute)
	f.runFor(5 * time.Second)
	if bytes.Equal(f.entry().key, first.key) || f.manager.Issued != 2 {
		t.Errorf("half of the life is over; %d certificates were given", f.manager.Issued)
	}
	f.serving.RenewBefore = f.clock.Now()
	second := f.entry()
	f.runFor(5 * time.Second)
	if bytes.Equal(f.entry().key, second.key) || f.manager.Issued != 3 {
		t.Errorf("a person asked; %d certificates were given", f.manager.Issued)
	}
	if f.runFor(15 * time.Minute); f.manager.Issued != 3 {
		t.Errorf("what a person asked for once is done again: %d certificates", f.manager.Issued)
	}
}

// With a valid certificate, nothing is written and cert-manager is not called.
func TestAtRestNothingIsWritten(t *testing.T) {
	f := newExternalFixture(t)
	f.runFor(10 * time.Second)
	refuse := func() error { return fmt.Errorf("refused") }
	still := interceptor.NewClient(f.c, interceptor.Funcs{
		Create: func(context.Context, client.WithWatch, client.Object, ...client.CreateOption) error { return refuse() },
		Patch: func(context.Context, client.WithWatch, client.Object, client.Patch, ...client.PatchOption) error {
			return refuse()
		},
		Delete: func(context.Context, client.WithWatch, client.Object, ...client.DeleteOption) error { return refuse() },
	})
	f.issuer.Keeper = children.Keeper{Client: still, Live: still}
	f.issuer.Outside.Client = nil // a call would panic
	for range 100 {
		f.clock.Step(time.Hour)
		f.ensure()
	}
	// So does another leader, which remembers nothing.
	f.issuer = &Issuer{Authority: f.issuer.Authority, Keeper: f.issuer.Keeper, Clock: f.clock, Pause: f.issuer.Pause, Outside: f.issuer.Outside}
	f.ensure()
}

// Every failure of cert-manager is reported once, and the operator's CA never stands in.
func TestWithoutAnAnswer(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	missing := &meta.NoKindMatchError{GroupKind: certmanager.Kind.GroupKind(), SearchedVersions: []string{"v1"}}
	create := func(err error) interceptor.Funcs {
		return interceptor.Funcs{Create: func(context.Context, client.WithWatch, client.Object, ...client.CreateOption) error { return err }}
	}
	for name, tc := range map[string]struct {
		manager func(*certmanager.Manager)
		calls   *interceptor.Funcs
		want    string
	}{
		"not installed": {calls: &interceptor.Funcs{Get: func(context.Context, client.WithWatch, client.ObjectKey, client.Object, ...client.GetOption) error {
			return fmt.Errorf("mapping: %w", missing)
		}}, want: "cert-manager is not installed"},
		"uninstalled": {calls: ref(create(apierrors.NewNotFound(schema.GroupResource{}, ""))), want: "cert-manager is not installed"},
		"no right":    {calls: ref(create(apierrors.NewForbidden(schema.GroupResource{Group: "cert-manager.io", Resource: "certificaterequests"}, "a", nil))), want: "forbidden"},
		"no issuer":   {manager: func(m *certmanager.Manager) { m.Issuers = nil }, want: `Referenced "ClusterIssuer" not found: "corporate"`},
		"denied":      {manager: func(m *certmanager.Manager) { m.Deny = "no policy allows a.media.svc" }, want: "was denied: no policy allows a.media.svc"},
		"silent":      {manager: func(m *certmanager.Manager) { m.Mute = true }, want: "has no answer from cert-manager"},
		"no authority": {manager: func(m *certmanager.Manager) { m.Edit = func(status map[string]any) { delete(status, "ca") } },
			want: "status.ca of CertificateRequest a holds no certificate"},
		"another's": {manager: func(m *certmanager.Manager) {
			m.Edit = func(status map[string]any) {
				if _, given := status["ca"]; given {
					other, _ := certmanager.NewCA("other", m.Clock.Now())
					status["ca"] = base64.StdEncoding.EncodeToString(other.PEM())
				}
			}
		}, want: "cannot serve"},
	} {
		t.Run(name, func(t *testing.T) {
			f := newExternalFixture(t)
			if tc.manager != nil {
				tc.manager(f.manager)
			}
			if tc.calls != nil {
				f.issuer.Outside.Client = interceptor.NewClient(f.c, *tc.calls)
			}
			news := 0
			var out Issued
			for end := f.clock.Now().Add(5 * time.Minute); f.clock.Now().Before(end); f.clock.Step(time.Second) {
				out = f.ensure()
				if out.News {
					news++
				}
				if err := f.manager.Answer(t.Context()); err != nil {
					t.Fatal(err)
				}
			}
			if !strings.Contains(out.Missing, tc.want) || !strings.Contains(out.Trouble, tc.want) || news != 1 {
				t.Errorf("missing %q, trouble %q, told %d times; want once %q", out.Missing, out.Trouble, news, tc.want)
			}
			if len(f.entry().cert) > 0 {
				t.Error("there is a certificate")
			}
			if tc.calls != nil {
				return
			}
			f.manager.Issuers = map[string]*certmanager.CA{"corporate": newCA(t, f.clock.Now())}
			f.manager.Deny, f.manager.Mute, f.manager.Edit = "", false, nil
			if out := f.runFor(retryFailedAfter + time.Minute); out.Missing != "" || out.Trouble != "" {
				t.Errorf("after it was mended: %+v", out)
			}
		})
	}
}

// A failed renewal keeps the current certificate and reports when it expires.
func TestAFailedRenewalKeepsTheCertificate(t *testing.T) {
	f := newExternalFixture(t)
	f.runFor(5 * time.Second)
	first := f.entry()
	f.manager.Deny = "not today"
	f.clock.Step(leafLifetime/2 + time.Minute)
	out := f.runFor(5 * time.Second)
	if out.Missing != "" || !strings.Contains(out.Trouble, "not today") || !strings.Contains(out.Trouble, out.Expires.UTC().Format(time.RFC3339)) {
		t.Errorf("got %+v", out)
	}
	if !bytes.Equal(f.entry().cert, first.cert) {
		t.Error("the certificate changed")
	}
	f.clock.Step(leafLifetime / 2)
	if out := f.ensure(); out.Missing == "" {
		t.Error("nobody says that the certificate has ended")
	}
}

// Short-lived certificates are reported, and are not requested continuously.
func TestAnIssuerWithShortCertificates(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	f := newExternalFixture(t)
	f.manager.Life = 5 * time.Minute
	out := f.runFor(5 * time.Second)
	if out.Missing != "" || !strings.Contains(out.Trouble, "5m0s") {
		t.Errorf("got %+v", out)
	}
	for range 30 * 60 {
		if out := f.runFor(time.Second); out.Missing != "" {
			t.Fatal(out.Missing)
		}
	}
	if f.manager.Issued < 10 || f.manager.Issued > 14 {
		t.Errorf("%d certificates in half an hour", f.manager.Issued)
	}
}

// A certificate that arrives nearly expired is not replaced continuously.
func TestExternalRenewalTime(t *testing.T) {
	since := time.Date(2026, 12, 1, 12, 0, 0, 0, time.UTC)
	for name, tc := range map[string]struct{ begun, left, want time.Duration }{
		"new":         {0, leafLifetime, leafLifetime / 2},
		"backdated":   {time.Hour, 30 * time.Hour, 15 * time.Hour},
		"half over":   {10 * time.Hour, 4 * time.Hour, 2 * time.Hour},
		"nearly over": {10 * time.Hour, 30 * time.Second, time.Minute},
	} {
		cert := &x509.Certificate{NotBefore: since.Add(-tc.begun), NotAfter: since.Add(tc.left)}
		if got := externalRenewalTime(entry{installed: since}, cert).Sub(since); got != tc.want {
			t.Errorf("%s: renewed after %s, want %s", name, got, tc.want)
		}
	}
}

// A new leader keeps the pending key, because a manual approval may have taken a day.
func TestANewLeaderContinuesARequest(t *testing.T) {
	f := newExternalFixture(t)
	f.manager.Mute = true
	f.runFor(5 * time.Second)
	key := f.entry().nextKey
	f.issuer = &Issuer{Authority: f.issuer.Authority, Keeper: f.issuer.Keeper, Clock: f.clock, Pause: f.issuer.Pause, Outside: f.issuer.Outside}
	f.manager.Mute = false
	f.runFor(5 * time.Second)
	if !bytes.Equal(f.entry().key, key) || f.manager.Issued != 1 {
		t.Errorf("the request was made again: %d certificates", f.manager.Issued)
	}
}

// A request with another owner is left alone.
func TestARequestOfSomebodyElse(t *testing.T) {
	f := newExternalFixture(t)
	theirs := emptyRequest(f.serving)
	theirs.SetOwnerReferences([]metav1.OwnerReference{{APIVersion: "v1", Kind: "Pod", Name: "x", UID: "other"}})
	if err := f.c.Create(t.Context(), theirs); err != nil {
		t.Fatal(err)
	}
	f.manager.Mute = true
	if out := f.runFor(5 * time.Second); !strings.Contains(out.Missing, "belongs to something else") {
		t.Errorf("got %+v", out)
	}
	if err := f.c.Get(t.Context(), client.ObjectKeyFromObject(theirs), theirs); err != nil || theirs.GetOwnerReferences()[0].UID != "other" {
		t.Errorf("it was touched: %v", err)
	}
}

// After the Secret is deleted, the certificates that pods still serve stay trusted.
func TestALostSecretKeepsTrust(t *testing.T) {
	f := newExternalFixture(t)
	f.runFor(10 * time.Second)
	former := f.manager.Issuers["corporate"]
	f.manager.Issuers["corporate"] = newCA(t, f.clock.Now().Add(time.Minute))
	f.manager.Mute = true
	if err := f.c.Delete(t.Context(), &corev1.Secret{Namespace: "media", Name: runtimeconfig.TLSSecretName}); err != nil {
		t.Fatal(err)
	}
	for range 300 {
		if f.runFor(time.Second); !f.trusts(former.Cert()) {
			t.Fatal("the former authority is not trusted any more")
		}
	}
	f.manager.Mute = false
	if f.runFor(2 * time.Minute); !f.trusts(former.Cert()) || !f.trusts(f.manager.Issuers["corporate"].Cert()) {
		t.Error("within the pause, both have to be trusted")
	}
	if f.runFor(f.issuer.Pause + time.Minute); f.trusts(former.Cert()) {
		t.Error("the former authority is trusted on")
	}
}

// Forgetting the last entry also removes its pending key.
func TestForgetAnExternalEntry(t *testing.T) {
	f := newExternalFixture(t)
	f.runFor(5 * time.Second)
	f.serving.RenewBefore = f.clock.Now()
	f.manager.Mute = true
	f.runFor(5 * time.Second)
	if err := f.issuer.Forget(t.Context(), "media", "a"); err != nil {
		t.Fatal(err)
	}
	if data := f.secret(); len(data) > 0 {
		t.Errorf("left over: %v", data)
	}
}

// A certificate of the external issuer does not verify as the operator's.
func TestOnlyItsOwnAuthorityVerifiesTheOperator(t *testing.T) {
	f := newExternalFixture(t)
	f.runFor(5 * time.Second)
	observed := emptyBundle("media")
	if err := f.c.Get(t.Context(), client.ObjectKeyFromObject(observed), observed); err != nil {
		t.Fatal(err)
	}
	operatorRoots := parseRoots([]byte(observed.Data[runtimeconfig.OperatorCAKey]))
	if len(operatorRoots) != 1 || !operatorRoots[0].Equal(f.issuer.Authority.keyring().current.cert) {
		t.Errorf("the operator is verified by %d authorities", len(operatorRoots))
	}
	if len(f.trusted()) != 2 {
		t.Errorf("servers are verified by %d authorities, want both", len(f.trusted()))
	}
}

func ref[T any](v T) *T { return &v }

// switchingCluster is a cluster with cert-manager whose operator can be given another issuer.
type switchingCluster struct {
	*cluster
	manager *certmanager.Manager
	ref     *IssuerRef
}

func newSwitchingCluster(t *testing.T, seed uint64, pause time.Duration) *switchingCluster {
	t.Helper()
	s := &switchingCluster{manager: &certmanager.Manager{}}
	s.cluster = newClusterOn(t, seed, pause, clientBuilder().Build(), func(i *Issuer) {
		i.Pause = pause
		if s.ref != nil {
			i.Outside = &Outside{Ref: *s.ref, Client: s.apiClient()}
		}
	})
	s.manager.Client, s.manager.Clock = s.c, s.clock
	s.manager.Issuers = map[string]*certmanager.CA{"corporate": newCA(t, s.clock.Now()), "another": newCA(t, s.clock.Now().Add(time.Second))}
	s.onStep = func() {
		if err := s.manager.Answer(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	return s
}

func (s *switchingCluster) apiClient() client.Client { return s.c }

// switchTo restarts the operator with the named issuer, or with its own CA if name is empty.
func (s *switchingCluster) switchTo(name string) {
	s.ref = nil
	if name != "" {
		s.ref = &IssuerRef{Group: "cert-manager.io", Kind: "ClusterIssuer", Name: name}
	}
	s.changeLeader()
}

// check fails unless every pod serves a certificate of ca and trusts the given number of roots.
func (s *switchingCluster) check(ca *x509.Certificate, roots int) {
	s.t.Helper()
	for _, p := range s.pods {
		if p.leaf.CheckSignatureFrom(ca) != nil {
			s.t.Errorf("seed %d: %s/%s serves with a certificate of %s", s.seed, p.namespace, p.entry, p.leaf.Issuer.CommonName)
		}
		if got := len(parseRoots([]byte(p.bundle))); got != roots {
			s.t.Errorf("seed %d: %s/%s trusts %d authorities, want %d", s.seed, p.namespace, p.entry, got, roots)
		}
	}
}

// The issuer changes from the operator's CA to an external one, to a new root of that, to another
// issuer and back. Despite late kubelets and leader changes no connection is refused, and former
// roots end up untrusted.
func TestSwitchingTheIssuer(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	s := newSwitchingCluster(t, seeds.New(t), 3*time.Minute)
	own := s.current()
	s.runFor(5*time.Minute, true)
	s.check(own, 1)
	s.switchTo("corporate")
	s.runFor(30*time.Minute, true)
	s.check(s.manager.Issuers["corporate"].Cert(), 2)
	s.manager.Issuers["corporate"] = newCA(t, s.clock.Now())
	s.renew = s.clock.Now()
	s.runFor(30*time.Minute, true)
	s.check(s.manager.Issuers["corporate"].Cert(), 2)
	s.switchTo("another")
	s.runFor(30*time.Minute, true)
	s.check(s.manager.Issuers["another"].Cert(), 2)
	s.requestRotation(s.clock.Now().UTC().Format(time.RFC3339)) // the operator's own authority rotates meanwhile
	s.runFor(40*time.Minute, true)
	if s.current().Equal(own) {
		t.Errorf("seed %d: the operator's own authority did not rotate: phase %s", s.seed, s.rotation.Issuer.Authority.Phase())
	}
	s.check(s.manager.Issuers["another"].Cert(), 2)
	s.switchTo("")
	s.runFor(30*time.Minute, true)
	s.check(s.current(), 1)
	if len(s.refused) > 0 {
		t.Errorf("seed %d: refused: %v", s.seed, s.refused)
	}
}

// Without the pause pods do refuse each other: the test above can fail.
func TestSwitchingWithoutAPauseIsNoticed(t *testing.T) {
	s := newSwitchingCluster(t, 1, 0)
	s.switchTo("corporate")
	s.runFor(10*time.Minute, false)
	if len(s.refused) == 0 {
		t.Errorf("seed %d: nobody was refused", s.seed)
	}
}
