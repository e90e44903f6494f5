package certs

import (
	"crypto/x509"
	"slices"
	"time"

	certutil "k8s.io/client-go/util/cert"
)

// usable returns the certificate if it verifies against signers and is not due for renewal.
// signers excludes previous CAs, so a rotation replaces the certificates that they signed.
func usable(certPEM, keyPEM []byte, s Serving, signers *x509.CertPool, now time.Time) (*x509.Certificate, bool) {
	cert, err := verify(certPEM, keyPEM, signers, s.Hosts, now)
	if err != nil {
		return nil, false
	}
	return cert, now.Before(halfLife(cert)) && !renewalRequested(issuedAt(cert), s.RenewBefore, now)
}

// verify returns the first certificate of certPEM if it matches the key and a peer that trusts
// roots would accept it for every host. Any further certificates are intermediates.
func verify(certPEM, keyPEM []byte, roots *x509.CertPool, hosts []string, now time.Time) (*x509.Certificate, error) {
	pair, err := decodeKeyPair(certPEM, keyPEM)
	if err != nil {
		return nil, err
	}
	cert := pair.cert
	if now.Before(cert.NotBefore) && cert.NotBefore.Before(now.Add(backdate)) {
		now = cert.NotBefore // tolerate a signer whose clock is ahead
	}
	for _, host := range hosts {
		if err := cert.VerifyHostname(host); err != nil {
			return nil, err
		}
	}
	options := x509.VerifyOptions{Roots: roots, CurrentTime: now}
	if chain, err := certutil.ParseCertsPEM(certPEM); err == nil {
		options.Intermediates = poolOf(chain[1:])
	}
	if _, err := cert.Verify(options); err != nil {
		return nil, err
	}
	return cert, nil
}

// issuedAt returns when this package created cert.
func issuedAt(cert *x509.Certificate) time.Time { return cert.NotBefore.Add(backdate) }

// halfLife returns the middle of cert's validity, when it is due for renewal.
func halfLife(cert *x509.Certificate) time.Time {
	return cert.NotBefore.Add(cert.NotAfter.Sub(cert.NotBefore) / 2)
}

// renewalRequested reports whether a user's renewBefore has passed and covers a certificate that
// was issued at the given time. A zero renewBefore covers none.
func renewalRequested(issued, renewBefore, now time.Time) bool {
	return !now.Before(renewBefore) && issued.Before(renewBefore)
}

// parseRoots returns the distinct CA certificates in a PEM text, or none if the text is damaged.
func parseRoots(text []byte) (roots []*x509.Certificate) {
	found, err := certutil.ParseCertsPEM(text)
	if err != nil {
		return nil
	}
	for _, cert := range found {
		if cert.IsCA && !slices.ContainsFunc(roots, cert.Equal) {
			roots = append(roots, cert)
		}
	}
	return roots
}

// union returns a, followed by the certificates of b that a lacks.
func union(a, b []*x509.Certificate) []*x509.Certificate { return slices.Concat(a, without(b, a)) }

func without(list, excluded []*x509.Certificate) []*x509.Certificate {
	return slices.DeleteFunc(slices.Clone(list), func(cert *x509.Certificate) bool { return slices.ContainsFunc(excluded, cert.Equal) })
}

// containsRoots reports whether every root in the PEM text wanted is also in have.
func containsRoots(have, wanted []byte) bool {
	return len(without(parseRoots(wanted), parseRoots(have))) == 0
}

func poolOf(roots []*x509.Certificate) *x509.CertPool {
	pool := x509.NewCertPool()
	for _, cert := range roots {
		pool.AddCert(cert)
	}
	return pool
}
