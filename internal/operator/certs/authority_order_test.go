package certs

import (
	"context"
	"crypto/x509"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"
)

// slowAnswers lets something happen while the answer to a Get is on its way.
type slowAnswers struct {
	client.Client
	meanwhile func()
}

func (c *slowAnswers) Get(ctx context.Context, key client.ObjectKey, o client.Object, _ ...client.GetOption) error {
	defer c.meanwhile()
	return c.Client.Get(ctx, key, o)
}

func TestALateReadBringsNoAuthorityBack(t *testing.T) {
	base, clock := newWorld(t)
	c := &slowAnswers{Client: base, meanwhile: func() {}}
	a := newAuthority(t, c, clock)
	old, err := newAuthorityPair(clock.Now())
	if err != nil {
		t.Fatal(err)
	}
	ring := a.known()
	ring.previous = []*x509.Certificate{old.cert}
	if err := a.replace(t.Context(), ring); err != nil {
		t.Fatal(err)
	}
	ring.previous, ring.closed = nil, true
	withdrawn := make(chan struct{})
	c.meanwhile = func() {
		go func() {
			defer close(withdrawn)
			if err := a.replace(t.Context(), ring); err != nil {
				t.Error(err)
			}
		}()
		select {
		case <-withdrawn:
		case <-time.After(200 * time.Millisecond): // it waits for the read
		}
	}
	if err := a.Sync(t.Context()); err != nil {
		t.Error(err)
	}
	<-withdrawn
	if n := len(a.known().trusted()); n != 1 {
		t.Errorf("%d authorities are trusted after the withdrawal", n)
	}
}
