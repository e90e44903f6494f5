package certs

import (
	"crypto/x509"
	"fmt"
	"slices"
	"time"

	certutil "k8s.io/client-go/util/cert"
)

// minAnnouncement is how long a new CA is published before it signs, unless a user asked for the
// rotation. Clients outside the cluster need that time to update their copies of the bundle.
const minAnnouncement = 24 * time.Hour

// Keys of the authority's Secret.
const (
	keyCurrentCert       = "tls.crt"
	keyCurrentKey        = "tls.key"
	keyNextCert          = "next.crt"
	keyNextKey           = "next.key"
	keyPreviousCert      = "previous.crt"
	keyBundle            = "ca.crt"
	keyRotationCompleted = "closed"
)

// keyring is the content of the CA's Secret.
type keyring struct {
	current  keyPair             // signs
	next     *keyPair            // is trusted and will sign; nil outside PhaseAnnounced
	previous []*x509.Certificate // are trusted until all that they signed has been replaced
	// rotationCompleted means that every certificate has been replaced once, which ends inheritance.
	rotationCompleted bool
}

// Phase is the stage of a CA rotation.
type Phase string

// Phases of a rotation.
const (
	// PhaseNone: there is no rotation.
	PhaseNone Phase = "None"
	// PhaseAnnounced: the successor is in the trust bundles and does not sign yet.
	PhaseAnnounced Phase = "Announced"
	// PhaseReplacing: the successor signs, and the previous CA's certificates are being replaced.
	PhaseReplacing Phase = "Replacing"
)

// Phases returns all phases.
func Phases() []Phase { return []Phase{PhaseNone, PhaseAnnounced, PhaseReplacing} }

func (k keyring) phase() Phase {
	switch {
	case k.next != nil:
		return PhaseAnnounced
	case len(k.previous) > 0:
		return PhaseReplacing
	}
	return PhaseNone
}

// rotationInputs is what the next step of a rotation depends on, besides the keyring and the time.
type rotationInputs struct {
	renewBefore       time.Time     // a user's request to replace a CA that was created before it
	bundlesCurrentFor time.Duration // how long every bundle has held every trusted CA
	leavesCurrentFor  time.Duration // how long no server has depended on another CA than the current
	pause             time.Duration // how long a kubelet may take to update a mount
}

// advance returns the keyring of the next phase and true, if that phase is due. A rotation begins
// at half of the CA's lifetime or at a user's request.
func (k keyring) advance(in rotationInputs, now time.Time) (keyring, bool, error) {
	requested := renewalRequested(issuedAt(k.current.cert), in.renewBefore, now)
	podsTrustAll := in.bundlesCurrentFor >= in.pause
	switch k.phase() {
	case PhaseNone:
		if !requested && !now.After(halfLife(k.current.cert)) {
			return k, false, nil
		}
		next, err := newCAKeyPair(now)
		if err != nil {
			return k, false, err
		}
		k.next = &next
	case PhaseAnnounced:
		announcedLongEnough := requested || !now.Before(issuedAt(k.next.cert).Add(minAnnouncement))
		if !podsTrustAll || !announcedLongEnough {
			return k, false, nil
		}
		k.previous = append(slices.Clone(k.previous), k.current.cert)
		k.current, k.next = *k.next, nil
	case PhaseReplacing:
		if !podsTrustAll || in.leavesCurrentFor < in.pause {
			return k, false, nil
		}
		k.previous, k.rotationCompleted = nil, true
	}
	return k, true, nil
}

// trusted returns the certificates of the current, next and previous CAs.
func (k keyring) trusted() []*x509.Certificate {
	all := []*x509.Certificate{k.current.cert}
	if k.next != nil {
		all = append(all, k.next.cert)
	}
	return append(all, k.previous...)
}

// signers returns the CAs whose certificates need no replacement. It includes the next CA, because
// a replica that has just become the leader may not have read yet that this one signs.
func (k keyring) signers() *x509.CertPool {
	k.previous = nil
	return poolOf(k.trusted())
}

// inherited returns the CAs in a PEM bundle that stay trusted although the keyring lacks them. If
// the CA's Secret is lost while no operator runs, a new CA is created, but pods still present and
// trust the lost one's certificates.
//
// Inheritance ends when those have expired, leafLifetime after the keyring's oldest CA was created,
// or when a rotation has completed. After that, a CA that someone adds to a bundle is removed.
func (k keyring) inherited(bundle []byte, now time.Time) []*x509.Certificate {
	trusted := k.trusted()
	oldest := slices.MinFunc(trusted, func(a, b *x509.Certificate) int { return a.NotBefore.Compare(b.NotBefore) })
	if k.rotationCompleted || now.After(issuedAt(oldest).Add(leafLifetime)) {
		return nil
	}
	return slices.DeleteFunc(without(parseRoots(bundle), trusted), func(root *x509.Certificate) bool {
		return !mayPrecede(root, oldest) || !now.Before(root.NotAfter)
	})
}

func (k keyring) trustedAndInherited(bundle []byte, now time.Time) []*x509.Certificate {
	return slices.Concat(k.trusted(), k.inherited(bundle, now))
}

// mayPrecede reports whether root looks like a CA that an operator created no later than ca. A root
// of another organization is an external issuer's, and is trusted only if an entry lists it.
func mayPrecede(root, ca *x509.Certificate) bool {
	return slices.Contains(root.Subject.Organization, organization) &&
		root.CheckSignatureFrom(root) == nil && !root.NotBefore.After(ca.NotBefore)
}

func (k keyring) encode() (map[string][]byte, error) {
	data := map[string][]byte{}
	var err error
	if data[keyCurrentCert], data[keyCurrentKey], err = k.current.encode(); err != nil {
		return nil, err
	}
	if k.next != nil {
		if data[keyNextCert], data[keyNextKey], err = k.next.encode(); err != nil {
			return nil, err
		}
	}
	if len(k.previous) > 0 {
		if data[keyPreviousCert], err = certutil.EncodeCertificates(k.previous...); err != nil {
			return nil, fmt.Errorf("encoding the previous authorities: %w", err)
		}
	}
	if k.rotationCompleted {
		data[keyRotationCompleted] = []byte("true")
	}
	if data[keyBundle], err = certutil.EncodeCertificates(k.trusted()...); err != nil {
		return nil, fmt.Errorf("encoding the trust bundle: %w", err)
	}
	return data, nil
}

func decodeKeyring(data map[string][]byte) (keyring, error) {
	var k keyring
	var err error
	if k.current, err = decodeKeyPair(data[keyCurrentCert], data[keyCurrentKey]); err != nil {
		return keyring{}, err
	}
	if len(data[keyNextCert]) > 0 {
		next, err := decodeKeyPair(data[keyNextCert], data[keyNextKey])
		if err != nil {
			return keyring{}, err
		}
		k.next = &next
	}
	if len(data[keyPreviousCert]) > 0 {
		if k.previous, err = certutil.ParseCertsPEM(data[keyPreviousCert]); err != nil {
			return keyring{}, fmt.Errorf("reading the previous authorities: %w", err)
		}
	}
	k.rotationCompleted = len(data[keyRotationCompleted]) > 0
	return k, nil
}
