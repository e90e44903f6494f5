package certs

import (
	"context"
	"crypto/x509"
	"testing"
	"time"

	"sigs.k8s.io/controller-runtime/pkg/client"
)

// slowReader calls meanwhile between reading an object and returning it.
type slowReader struct {
	client.Client
	meanwhile func()
}

func (c *slowReader) Get(ctx context.Context, key client.ObjectKey, o client.Object, _ ...client.GetOption) error {
	defer c.meanwhile()
	return c.Client.Get(ctx, key, o)
}

func TestALateReadBringsNoAuthorityBack(t *testing.T) {
	base, clock := newClientAndClock(t)
	c := &slowReader{Client: base, meanwhile: func() {}}
	a := newAuthority(t, c, clock)
	old, err := newCAKeyPair(clock.Now())
	if err != nil {
		t.Fatal(err)
	}
	ring, secret := a.snapshot()
	ring.previous = []*x509.Certificate{old.cert}
	if err := a.replace(t.Context(), secret, ring); err != nil {
		t.Fatal(err)
	}
	ring.previous, ring.rotationCompleted = nil, true
	withdrawn := make(chan struct{})
	c.meanwhile = func() {
		go func() {
			defer close(withdrawn)
			if err := a.replace(t.Context(), secret, ring); err != nil {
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
	if n := len(a.keyring().trusted()); n != 1 {
		t.Errorf("%d authorities are trusted after the withdrawal", n)
	}
}
