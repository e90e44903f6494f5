package certs

import (
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/go-logr/logr"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/tools/events"
	certutil "k8s.io/client-go/util/cert"
	clocktesting "k8s.io/utils/clock/testing"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/api/v1alpha1"
	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
	"github.com/workpulling/workpulling/internal/testkit"
	"github.com/workpulling/workpulling/test/seeds"
)

// kubeletLag is the longest that a change of a Secret or ConfigMap takes to reach a pod.
const kubeletLag = 90 * time.Second

// simulatedPod holds a pod's mounted certificate and bundle, which are updated independently.
type simulatedPod struct {
	namespace, entry      string
	leaf                  *x509.Certificate
	roots, operatorRoots  *x509.CertPool // of servers, and of the operator alone
	leafAt, rootsAt       time.Time      // when the kubelet next updates each
	leafEvery, rootsEvery time.Duration
	version, bundle       string // identify what is mounted
}

// cluster simulates two operator replicas and pods that verify each other.
type cluster struct {
	t        *testing.T
	c        client.Client
	clock    *clocktesting.FakeClock
	random   *rand.Rand
	pause    time.Duration
	recorder *events.FakeRecorder

	rotation *Rotation
	follower *Authority // a replica that is not the leader
	pods     []*simulatedPod
	refused  map[string]bool
	seen     []Phase
	every    time.Duration // the duration of a step
	state    string        // fingerprint of what was verified last

	seed      uint64
	configure func(*Issuer)
	separate  func(*Authority) *Separate // makes a separate certificate; nil means that there is none
	onStep    func()                     // is called in each step
	renew     time.Time                  // RenewBefore of every flow and pool
}

func newCluster(t *testing.T, seed uint64, pause time.Duration) *cluster {
	t.Helper()
	c, _ := newClientAndClock(t)
	return newClusterOn(t, seed, pause, c, func(*Issuer) {})
}

func newClusterOn(t *testing.T, seed uint64, pause time.Duration, c client.Client, configure func(*Issuer)) *cluster {
	t.Helper()
	clock := clocktesting.NewFakeClock(time.Now())
	f := &cluster{
		t: t, c: c, clock: clock, seed: seed, configure: configure, onStep: func() {}, random: rand.New(rand.NewPCG(seed, 0)), pause: pause, recorder: events.NewFakeRecorder(1000), refused: map[string]bool{},
		every: syncInterval,
	}
	f.changeLeader()
	f.follower = newAuthority(t, c, clock)
	for _, namespace := range []string{"media", "shop"} {
		for _, entry := range []string{"a", "b", "c"} {
			f.pods = append(f.pods, &simulatedPod{
				namespace: namespace, entry: entry,
				leafEvery: f.randomDuration(kubeletLag), rootsEvery: f.randomDuration(kubeletLag),
			})
		}
	}
	f.reconcile(1)
	f.mount()
	f.clock.Step(2 * time.Second) // certificates have whole seconds
	return f
}

func (f *cluster) randomDuration(d time.Duration) time.Duration {
	return time.Duration(f.random.Int64N(int64(d))) + time.Second
}

// changeLeader starts a new leader, which has none of the previous one's in-memory state.
func (f *cluster) changeLeader() {
	authority := newAuthority(f.t, f.c, f.clock)
	f.rotation = &Rotation{
		Issuer: &Issuer{Authority: authority, Keeper: children.Keeper{Client: f.c, Live: f.c}, Clock: f.clock},
		Pause:  f.pause, Clock: f.clock, Recorder: f.recorder, Log: logr.Discard(),
	}
	f.configure(f.rotation.Issuer)
	if f.separate != nil {
		f.rotation.Separate = f.separate(authority)
	}
}

// reconcile ensures each pod's certificate with the given probability.
func (f *cluster) reconcile(chance float64) {
	f.t.Helper()
	for _, p := range f.pods {
		if f.random.Float64() > chance {
			continue
		}
		if _, err := f.rotation.Issuer.Ensure(f.t.Context(), Serving{
			Namespace: p.namespace, Entry: p.entry, Hosts: []string{p.entry}, RenewBefore: f.renew, Owner: metav1.OwnerReference{UID: types.UID(p.entry)},
		}); err != nil {
			f.t.Fatal(err)
		}
	}
}

// mount plays the kubelet: it updates the mounts that are due.
func (f *cluster) mount() {
	f.t.Helper()
	now := f.clock.Now()
	for _, p := range f.pods {
		if !now.Before(p.leafAt) {
			var secret corev1.Secret
			if err := f.c.Get(f.t.Context(), client.ObjectKey{Namespace: p.namespace, Name: runtimeconfig.TLSSecretName}, &secret); err != nil {
				f.t.Fatal(err)
			}
			have, err := decodeKeyPair(secret.Data[p.entry+".crt"], secret.Data[p.entry+".key"])
			if err != nil {
				f.t.Fatal(err)
			}
			p.leaf, p.leafAt = have.cert, now.Add(p.leafEvery)
			p.version = have.cert.SerialNumber.String()
		}
		if !now.Before(p.rootsAt) {
			var bundle corev1.ConfigMap
			if err := f.c.Get(f.t.Context(), client.ObjectKey{Namespace: p.namespace, Name: runtimeconfig.CAConfigMapName}, &bundle); err != nil {
				f.t.Fatal(err)
			}
			roots, err := certutil.NewPoolFromBytes([]byte(bundle.Data["ca.crt"]))
			if err != nil {
				f.t.Fatal(err)
			}
			if p.operatorRoots, err = certutil.NewPoolFromBytes([]byte(bundle.Data[runtimeconfig.OperatorCAKey])); err != nil {
				f.t.Fatal(err)
			}
			p.roots, p.rootsAt = roots, now.Add(p.rootsEvery)
			p.bundle = bundle.Data["ca.crt"] + bundle.Data[runtimeconfig.OperatorCAKey]
		}
	}
}

// verifyConnections records in refused which handshakes would fail: between the pods of a
// namespace, and between pods and the operator's replicas.
func (f *cluster) verifyConnections() {
	f.t.Helper()
	state := f.current().SerialNumber.String() + f.follower.keyring().current.cert.SerialNumber.String() +
		fmt.Sprint(len(f.rotation.Issuer.Authority.keyring().trusted()), len(f.follower.keyring().trusted()))
	for _, p := range f.pods {
		state += p.version + p.bundle
	}
	if state == f.state {
		return
	}
	f.state = state
	trust := func(what string, cert *x509.Certificate, host string, roots *x509.CertPool, usage x509.ExtKeyUsage) {
		options := x509.VerifyOptions{DNSName: host, Roots: roots, CurrentTime: f.clock.Now(), KeyUsages: []x509.ExtKeyUsage{usage}}
		if _, err := cert.Verify(options); err != nil {
			f.refused[what] = true
		}
	}
	for _, p := range f.pods {
		for _, q := range f.pods {
			if p.namespace == q.namespace {
				trust("pod to pod", q.leaf, q.entry, p.roots, x509.ExtKeyUsageServerAuth)
			}
		}
		for _, replica := range []*Authority{f.rotation.Issuer.Authority, f.follower} {
			reader := &Issuer{Authority: replica, Keeper: f.rotation.Issuer.Keeper}
			roots, err := reader.Roots(f.t.Context(), p.namespace)
			if err != nil {
				f.t.Fatal(err)
			}
			trust("operator to pod", p.leaf, p.entry, roots, x509.ExtKeyUsageServerAuth)
			own, err := replica.Certificate(Leaf{CommonName: "operator", Hosts: []string{"operator"}, Usage: x509.ExtKeyUsageServerAuth})
			if err != nil {
				f.t.Fatal(err)
			}
			trust("pod to operator", own.Leaf, "operator", p.operatorRoots, x509.ExtKeyUsageServerAuth)
			client, err := replica.Certificate(Leaf{CommonName: "operator's client", Usage: x509.ExtKeyUsageClientAuth})
			if err != nil {
				f.t.Fatal(err)
			}
			trust("the operator's client", client.Leaf, "", p.operatorRoots, x509.ExtKeyUsageClientAuth)
		}
	}
}

// runFor simulates d in steps, with random leader changes if restarts is set.
func (f *cluster) runFor(d time.Duration, restarts bool) {
	f.t.Helper()
	for range int(d / f.every) {
		f.clock.Step(f.every)
		if restarts && f.random.IntN(100) == 0 {
			f.changeLeader()
		}
		if err := f.rotation.Step(f.t.Context()); err != nil {
			f.t.Fatal(err)
		}
		if phase := f.rotation.Issuer.Authority.Phase(); len(f.seen) == 0 || f.seen[len(f.seen)-1] != phase {
			f.seen = append(f.seen, phase)
		}
		if f.random.IntN(2) == 0 { // the follower is not in step with the leader
			if err := f.follower.Sync(f.t.Context()); err != nil {
				f.t.Fatal(err)
			}
		}
		f.reconcile(0.3)
		f.onStep()
		f.mount()
		f.verifyConnections()
	}
}

// requestRotation annotates the CA's Secret, as a user does.
func (f *cluster) requestRotation(value string) {
	f.t.Helper()
	secret := authoritySecret()
	patch := fmt.Sprintf(`{"metadata":{"annotations":{%q:%q}}}`, v1alpha1.AnnotationRenewBefore, value)
	if err := f.c.Patch(f.t.Context(), secret, client.RawPatch("application/merge-patch+json", []byte(patch))); err != nil {
		f.t.Fatal(err)
	}
}

func (f *cluster) eventReasons() (reasons []string) {
	for {
		select {
		case event := <-f.recorder.Events:
			reasons = append(reasons, strings.Fields(event)[1])
		default:
			return reasons
		}
	}
}

func (f *cluster) current() *x509.Certificate {
	return f.rotation.Issuer.Authority.keyring().current.cert
}

func phases(list []Phase) string { return fmt.Sprint(list) }

// A requested rotation refuses no connection, despite late kubelets and leader changes, and leaves
// the former CA untrusted.
func TestRotationOnDemand(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	for range 2 {
		seed := seeds.New(t)
		f := newCluster(t, seed, 3*time.Minute)
		first := f.current()
		old := f.pods[0].leaf
		f.runFor(5*time.Minute, true)
		if !f.current().Equal(first) {
			t.Fatalf("seed %d: it rotated before anybody asked", seed)
		}
		f.requestRotation(f.clock.Now().UTC().Format(time.RFC3339))
		f.runFor(40*time.Minute, true)
		if got, want := phases(f.seen), phases([]Phase{PhaseNone, PhaseAnnounced, PhaseReplacing, PhaseNone}); got != want {
			t.Errorf("seed %d: phases %s, want %s", seed, got, want)
		}
		if len(f.refused) > 0 {
			t.Errorf("seed %d: refused: %v", seed, f.refused)
		}
		if got, want := fmt.Sprint(f.eventReasons()), "[AuthorityAnnounced AuthoritySigns AuthorityWithdrawn]"; got != want {
			t.Errorf("seed %d: told %s, want %s", seed, got, want)
		}
		for _, p := range f.pods {
			if _, err := old.Verify(x509.VerifyOptions{Roots: p.roots, CurrentTime: f.clock.Now()}); err == nil {
				t.Errorf("seed %d: %s/%s still trusts the former authority", seed, p.namespace, p.entry)
			}
		}
		if stored := authorityOf(t, f.c); stored.Annotations[annotationPhase] != string(PhaseNone) || len(stored.Data[keyPreviousCert]) > 0 {
			t.Errorf("seed %d: the Secret says %v", seed, stored.Annotations)
		}
		second := f.current()
		f.runFor(10*time.Minute, true)
		if !f.current().Equal(second) {
			t.Errorf("seed %d: what a person asked for once is done again", seed)
		}
		// A second request starts a second rotation.
		f.requestRotation(f.clock.Now().UTC().Format(time.RFC3339))
		f.runFor(40*time.Minute, true)
		if f.current().Equal(second) || len(f.refused) > 0 {
			t.Errorf("seed %d: asked again: refused %v, or not done", seed, f.refused)
		}
	}
}

func authorityOf(t *testing.T, c client.Client) *corev1.Secret {
	t.Helper()
	secret := &corev1.Secret{}
	if err := c.Get(t.Context(), authorityKey, secret); err != nil {
		t.Fatal(err)
	}
	return secret
}

// Without the pause pods do refuse each other: the test above can fail.
func TestRotationWithoutAPauseIsNoticed(t *testing.T) {
	seed := seeds.New(t)
	f := newCluster(t, seed, 0)
	f.requestRotation(f.clock.Now().UTC().Format(time.RFC3339))
	f.runFor(10*time.Minute, false)
	if len(f.refused) == 0 {
		t.Errorf("seed %d: nobody was refused", seed)
	}
}

// A CA rotates at half of its lifetime. Its successor is announced for a day, across leader changes.
func TestRotationInTime(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	seed := seeds.New(t)
	f := newCluster(t, seed, 3*time.Minute)
	first := f.current()
	f.clock.Step(first.NotAfter.Sub(first.NotBefore)/2 + time.Hour)
	f.reconcile(1)
	f.clock.Step(2 * kubeletLag)
	f.mount()
	f.every = 10 * time.Minute
	f.runFor(23*time.Hour, false)
	if phase := f.rotation.Issuer.Authority.Phase(); phase != PhaseAnnounced || !f.current().Equal(first) {
		t.Fatalf("seed %d: phase %s in the first day", seed, phase)
	}
	f.changeLeader()
	f.runFor(time.Hour, false)
	f.every = syncInterval
	f.runFor(30*time.Minute, false)
	if phase := f.rotation.Issuer.Authority.Phase(); phase != PhaseNone || f.current().Equal(first) || len(f.refused) > 0 {
		t.Errorf("seed %d: phase %s after a day, refused %v", seed, phase, f.refused)
	}
}

// A certificate that is not replaced keeps the former CA trusted until it expires.
func TestRotationWaitsForTheLastCertificate(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	f := newCluster(t, 1, 3*time.Minute)
	lost := f.pods[0]
	f.pods = f.pods[1:] // its reconciles fail
	f.requestRotation(f.clock.Now().UTC().Format(time.RFC3339))
	f.runFor(time.Hour, false)
	if phase := f.rotation.Issuer.Authority.Phase(); phase != PhaseReplacing {
		t.Fatalf("phase %s, though %s serves with a certificate of the former authority", phase, lost.entry)
	}
	f.clock.Step(leafLifetime)
	f.reconcile(1)
	f.clock.Step(2 * kubeletLag)
	f.mount()
	f.runFor(10*time.Minute, false)
	if phase := f.rotation.Issuer.Authority.Phase(); phase != PhaseNone {
		t.Errorf("phase %s after that certificate has expired", phase)
	}
}

// A malformed annotation is an error, but does not hold up a scheduled rotation.
func TestAMalformedRenewBeforeIsAnError(t *testing.T) {
	f := newCluster(t, 1, 3*time.Minute)
	f.requestRotation("now")
	err := f.rotation.Step(t.Context())
	if err == nil || !strings.Contains(err.Error(), v1alpha1.AnnotationRenewBefore) {
		t.Errorf("error %v", err)
	}
	f.clock.Step(6 * 365 * 24 * time.Hour)
	if err := f.rotation.Step(t.Context()); err == nil || f.rotation.Issuer.Authority.Phase() != PhaseAnnounced {
		t.Errorf("error %v, phase %s", err, f.rotation.Issuer.Authority.Phase())
	}
}

// A deposed leader cannot overwrite its successor's step.
func TestTwoLeadersRotateOnce(t *testing.T) {
	f := newCluster(t, 1, 3*time.Minute)
	f.requestRotation(f.clock.Now().UTC().Format(time.RFC3339))
	if err := f.rotation.Issuer.Authority.Sync(t.Context()); err != nil {
		t.Fatal(err)
	}
	late := f.rotation
	f.changeLeader()
	if err := f.rotation.Step(t.Context()); err != nil {
		t.Fatal(err)
	}
	ring, secret := late.Issuer.Authority.snapshot()
	next, err := newCAKeyPair(f.clock.Now())
	if err != nil {
		t.Fatal(err)
	}
	ring.next = &next
	if err := late.Issuer.Authority.replace(t.Context(), secret, ring); err == nil {
		t.Error("a step that rests on an older state was written")
	}
}

func TestRenewBefore(t *testing.T) {
	for text, want := range map[string]time.Time{
		"2026-12-01T07:00:00Z":        time.Date(2026, 12, 1, 7, 0, 0, 0, time.UTC),
		"2026-12-01T08:00:00.7+01:00": time.Date(2026, 12, 1, 7, 0, 0, 0, time.UTC),
		"now":                         {},
		"":                            {},
	} {
		got, err := RenewBefore(&metav1.ObjectMeta{Annotations: map[string]string{v1alpha1.AnnotationRenewBefore: text}})
		if !got.Equal(want) || (err == nil) == want.IsZero() {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	if got, err := RenewBefore(&metav1.ObjectMeta{}); !got.IsZero() || err != nil {
		t.Errorf("without an annotation: %v, %v", got, err)
	}
}

// A bundle that cannot be written holds the rotation up, because its pods would refuse the new CA.
func TestRotationWaitsForEveryBundle(t *testing.T) {
	testkit.Long(t)
	testkit.LongUnderRace(t)
	f := newCluster(t, 1, 3*time.Minute)
	f.requestRotation(f.clock.Now().UTC().Format(time.RFC3339))
	f.rotation.Issuer.Keeper.Client = bundlePatchRefuser{f.c, "shop"}
	for range 60 {
		f.clock.Step(syncInterval)
		if err := f.rotation.Step(t.Context()); err == nil {
			t.Fatal("no error for a bundle that cannot be written")
		}
	}
	if phase := f.rotation.Issuer.Authority.Phase(); phase != PhaseAnnounced {
		t.Errorf("phase %s, though a bundle does not hold the successor", phase)
	}
}

// bundlePatchRefuser refuses to patch the ConfigMaps of one namespace.
type bundlePatchRefuser struct {
	client.Client
	namespace string
}

func (r bundlePatchRefuser) Patch(ctx context.Context, obj client.Object, patch client.Patch, options ...client.PatchOption) error {
	if _, bundle := obj.(*corev1.ConfigMap); bundle && obj.GetNamespace() == r.namespace {
		return errors.New("refused")
	}
	return r.Client.Patch(ctx, obj, patch, options...)
}

// A step must not overwrite a CA that the periodic Sync reads while that step is being decided.
func TestAStepDoesNotOverwriteANewerAuthority(t *testing.T) {
	f := newCluster(t, 1, 0)
	f.requestRotation(f.clock.Now().UTC().Format(time.RFC3339))
	if err := f.rotation.Step(t.Context()); err != nil {
		t.Fatal(err)
	}
	replacement, err := newCAKeyPair(f.clock.Now())
	if err != nil {
		t.Fatal(err)
	}
	leader := f.rotation.Issuer.Authority
	f.rotation.Separate = newSeparate(f.c, leader, f.clock)
	f.rotation.Separate.Trust = func(ctx context.Context, _ []byte) (bool, error) {
		secret := authorityOf(t, f.c)
		secret.Data, err = keyring{current: replacement}.encode()
		f.rotation.Separate.Trust = nil
		return false, errors.Join(err, f.c.Update(ctx, secret), leader.Sync(ctx))
	}
	if err := f.rotation.Step(t.Context()); !apierrors.IsConflict(err) {
		t.Errorf("error %v, want a conflict", err)
	}
	if stored := newAuthority(t, f.c, f.clock).keyring(); !stored.current.cert.Equal(replacement.cert) {
		t.Error("the step brought the replaced CA back")
	}
}
