package certs

import (
	"context"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"sigs.k8s.io/controller-runtime/pkg/client"

	"github.com/workpulling/workpulling/controllers/children"
	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// emptyCache is a client whose cache has seen no object yet.
type emptyCache struct{ client.Client }

func (emptyCache) Get(_ context.Context, key client.ObjectKey, _ client.Object, _ ...client.GetOption) error {
	return apierrors.NewNotFound(corev1.Resource("objects"), key.Name)
}

func TestAForeignSecretIsLeftAlone(t *testing.T) {
	ingress := map[string][]byte{"tls.crt": {1}, "tls.key": {2}}
	for name, tc := range map[string]struct {
		data              map[string][]byte
		labels            map[string]string
		uncached, foreign bool
	}{
		"of an Ingress":  {data: ingress, foreign: true},
		"not yet cached": {data: ingress, uncached: true, foreign: true},
		"empty":          {foreign: true},
		"our label":      {labels: map[string]string{children.LabelManagedBy: children.ManagedBy}},
		"a pool's entry": {data: map[string][]byte{"tls.crt": {1}, "b-worker.key": {2}}},
		"a flow's entry": {data: map[string][]byte{"b-producer.key": {2}}, uncached: true},
	} {
		t.Run(name, func(t *testing.T) {
			c, clock := newClientAndClock(t)
			issuer := &Issuer{Authority: newAuthority(t, c, clock), Keeper: children.Keeper{Client: c, Live: c}, Clock: clock}
			if tc.uncached {
				issuer.Keeper.Client = emptyCache{c}
			}
			before := &corev1.Secret{Namespace: "media", Name: runtimeconfig.TLSSecretName, Labels: tc.labels, Data: tc.data}
			if err := c.Create(t.Context(), before); err != nil {
				t.Fatal(err)
			}
			stale, err := (&Rotation{Issuer: issuer}).staleCertificates(t.Context(), issuer.Authority.keyring().current.cert, clock.Now())
			if len(stale) > 0 || err != nil {
				t.Errorf("a rotation would wait for %v (error %v)", stale, err)
			}
			_, err = issuer.Ensure(t.Context(), Serving{Namespace: "media", Entry: "a-producer", Hosts: []string{"a"}})
			if !tc.foreign {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			if !errors.As(err, new(*children.NameConflictError)) {
				t.Errorf("got %v, want a name conflict", err)
			}
			after := &corev1.Secret{}
			if err := errors.Join(issuer.Forget(t.Context(), "media", "a-producer"), c.Get(t.Context(), client.ObjectKeyFromObject(before), after)); err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(before, after); diff != "" {
				t.Errorf("the Secret (-before +after):\n%s", diff)
			}
		})
	}
}
