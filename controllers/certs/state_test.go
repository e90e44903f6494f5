package certs

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/onsi/gomega"
)

func TestARememberedCheckAgreesWithANewOne(t *testing.T) {
	type inputs struct {
		entry   entry
		serving Serving
		ring    keyring
		now     time.Time
	}
	g, start := gomega.NewWithT(t), time.Now().Truncate(time.Second)
	authority, err := newCAKeyPair(start)
	g.Expect(err).To(gomega.Succeed())
	other, err := newCAKeyPair(start)
	g.Expect(err).To(gomega.Succeed())
	leaf, err := authority.sign(Leaf{Hosts: []string{"a.test"}, Usage: x509.ExtKeyUsageServerAuth}, start)
	g.Expect(err).To(gomega.Succeed())
	cert, key, err := leaf.encode()
	g.Expect(err).To(gomega.Succeed())

	for name, test := range map[string]struct {
		change func(*inputs)
		usable bool
	}{
		"an hour later":         {func(in *inputs) { in.now = start.Add(time.Hour) }, true},
		"a later request":       {func(in *inputs) { in.serving.RenewBefore = start.Add(time.Hour) }, true},
		"a request that is due": {func(in *inputs) { in.serving.RenewBefore, in.now = start.Add(time.Hour), start.Add(time.Hour) }, false},
		"half of its life":      {func(in *inputs) { in.now = start.Add(leafLifetime / 2) }, false},
		"a clock set back":      {func(in *inputs) { in.now = start.Add(-3 * backdate) }, false},
		"a damaged key":         {func(in *inputs) { in.entry.key = key[:20] }, false},
		"a damaged certificate": {func(in *inputs) { in.entry.cert = cert[:20] }, false},
		"another host":          {func(in *inputs) { in.serving.Hosts = []string{"b.test"} }, false},
		"another authority":     {func(in *inputs) { in.ring.current = other }, false},
	} {
		in := inputs{entry{cert: cert, key: key}, Serving{Hosts: []string{"a.test"}}, keyring{current: authority}, start}
		var remembered verificationCache
		if _, ok := remembered.check(in.entry, in.serving, in.ring, in.now); !ok {
			t.Fatal("a new certificate is not usable")
		}
		test.change(&in)
		got, ok := remembered.check(in.entry, in.serving, in.ring, in.now)
		want, _ := new(verificationCache).check(in.entry, in.serving, in.ring, in.now)
		if diff := cmp.Diff(want, got); diff != "" || ok != test.usable {
			t.Errorf("%s: usable: %t, want %t (-new +remembered):\n%s", name, ok, test.usable, diff)
		}
	}
}
