package certs

import (
	"bytes"
	"crypto/x509"
	"maps"
	"slices"
	"strings"
	"time"

	certutil "k8s.io/client-go/util/cert"

	"github.com/workpulling/workpulling/internal/runtimeconfig"
)

// An entry's keys in the Secret are its name and a suffix. Pods mount only the certificate and its
// key, whose suffixes are in runtimeconfig.
const (
	suffixRoots       = ".ca"
	suffixIssuer      = ".issuer"
	suffixInstalled   = ".since"
	suffixNextKey     = ".next-key"
	suffixNextRoots   = ".next-ca"
	suffixFormerRoots = ".former-ca"
)

// entry is the part of a namespace's Secret that belongs to one flow or pool. Bytes are PEM. The
// fields after key stay empty unless an external issuer is or was in use.
type entry struct {
	cert, key   []byte
	roots       []byte    // verify cert
	issuer      string    // the IssuerRef that issued cert
	installed   time.Time // when cert was stored
	nextKey     []byte    // the key of the pending request
	nextRoots   []byte    // verify the requested certificate, and are published before it is used
	formerRoots []byte    // verify earlier certificates, which pods may still serve
}

func readEntry(data map[string][]byte, name string) entry {
	installed, _ := time.Parse(time.RFC3339, string(data[name+suffixInstalled])) // zero if damaged
	return entry{
		cert: data[name+runtimeconfig.TLSCertSuffix], key: data[name+runtimeconfig.TLSKeySuffix],
		roots: data[name+suffixRoots], issuer: string(data[name+suffixIssuer]), installed: installed,
		nextKey: data[name+suffixNextKey], nextRoots: data[name+suffixNextRoots], formerRoots: data[name+suffixFormerRoots],
	}
}

// encode returns all of the entry's keys in the Secret, with nil for those that must be absent.
func (e entry) encode(name string) map[string][]byte {
	var installed []byte
	if !e.installed.IsZero() {
		installed = []byte(e.installed.UTC().Format(time.RFC3339))
	}
	data := map[string][]byte{}
	for suffix, value := range map[string][]byte{
		runtimeconfig.TLSCertSuffix: e.cert, runtimeconfig.TLSKeySuffix: e.key,
		suffixRoots: e.roots, suffixIssuer: []byte(e.issuer), suffixInstalled: installed,
		suffixNextKey: e.nextKey, suffixNextRoots: e.nextRoots, suffixFormerRoots: e.formerRoots,
	} {
		if len(value) == 0 {
			value = nil
		}
		data[name+suffix] = value
	}
	return data
}

// patchFrom returns the keys of the entry that differ from a Secret's data.
func (e entry) patchFrom(data map[string][]byte, name string) map[string][]byte {
	patch := e.encode(name)
	maps.DeleteFunc(patch, func(key string, value []byte) bool { return bytes.Equal(data[key], value) })
	return patch
}

// applyPatch returns a patched copy of a Secret's data.
func applyPatch(data, patch map[string][]byte) map[string][]byte {
	patched := map[string][]byte{}
	maps.Copy(patched, data)
	maps.Copy(patched, patch)
	maps.DeleteFunc(patched, func(_ string, value []byte) bool { return len(value) == 0 })
	return patched
}

// withCertificate returns a fresh entry for cert, in which e's roots stay trusted as former roots.
func (e entry) withCertificate(cert, key, roots []byte) entry {
	fresh := entry{cert: cert, key: key, roots: roots}
	former := without(union(parseRoots(e.formerRoots), parseRoots(e.roots)), parseRoots(roots))
	if len(former) > 0 {
		fresh.formerRoots, _ = certutil.EncodeCertificates(former...) // writing to memory cannot fail
	}
	return fresh
}

func (e entry) withoutRequest() entry {
	e.nextKey, e.nextRoots = nil, nil
	return e
}

// validCertificate returns the entry's certificate, or nil if peers would refuse it. An entry
// without roots of its own is verified with operatorRoots.
func (e entry) validCertificate(operatorRoots *x509.CertPool, hosts []string, now time.Time) *x509.Certificate {
	roots := operatorRoots
	if len(e.roots) > 0 {
		roots = poolOf(parseRoots(e.roots))
	}
	cert, _ := verify(e.cert, e.key, roots, hosts, now) // nil on an error
	return cert
}

// externalRoots returns the current, next and former roots of all entries, in a stable order.
func externalRoots(data map[string][]byte) (roots []*x509.Certificate) {
	var keys []string
	for key := range data {
		if strings.HasSuffix(key, suffixRoots) || strings.HasSuffix(key, suffixNextRoots) || strings.HasSuffix(key, suffixFormerRoots) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	parsed := map[string]bool{} // most entries hold the same text
	for _, key := range keys {
		if !parsed[string(data[key])] {
			parsed[string(data[key])] = true
			roots = union(roots, parseRoots(data[key]))
		}
	}
	return roots
}
