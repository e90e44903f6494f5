package certs

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"errors"
	"fmt"
	"math/big"
	"time"

	certutil "k8s.io/client-go/util/cert"
	"k8s.io/client-go/util/keyutil"
)

const (
	// leafLifetime is the validity of a server or client certificate.
	leafLifetime = 30 * 24 * time.Hour
	// backdate is how far NotBefore lies in the past, for peers whose clocks are behind.
	backdate = time.Hour
	// organization is in the subject of every CA that an operator creates.
	organization = "workpulling.dev"
)

// keyPair is a certificate and its private key.
type keyPair struct {
	cert *x509.Certificate
	key  crypto.Signer
}

func newCAKeyPair(now time.Time) (keyPair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return keyPair{}, fmt.Errorf("making the authority's key: %w", err)
	}
	serial, err := newSerial()
	if err != nil {
		return keyPair{}, err
	}
	cert, err := certutil.NewSelfSignedCACert(certutil.Config{
		// The random suffix keeps a verifier from building a chain with the wrong one of two CAs.
		CommonName: fmt.Sprintf("workpulling-ca-%x", serial.Bytes()[:4]), Organization: []string{organization}, NotBefore: now.Add(-backdate),
	}, key)
	if err != nil {
		return keyPair{}, fmt.Errorf("making the authority's certificate: %w", err)
	}
	return keyPair{cert, key}, nil
}

// newSerial returns a random serial number of exactly 120 bits.
func newSerial() (*big.Int, error) {
	serial, err := rand.Int(rand.Reader, new(big.Int).Lsh(big.NewInt(1), 120))
	if err != nil {
		return nil, fmt.Errorf("making a serial number: %w", err)
	}
	return serial.SetBit(serial, 119, 1), nil
}

// Leaf describes a certificate to be signed.
type Leaf struct {
	CommonName string
	// Hosts are the DNS names of a server; a client has none.
	Hosts []string
	Usage x509.ExtKeyUsage
}

// sign generates a key and a certificate for it, signed by the CA p.
func (p keyPair) sign(leaf Leaf, now time.Time) (keyPair, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return keyPair{}, fmt.Errorf("making the key of %s: %w", leaf.CommonName, err)
	}
	serial, err := newSerial()
	if err != nil {
		return keyPair{}, err
	}
	der, err := x509.CreateCertificate(rand.Reader, &x509.Certificate{
		SerialNumber: serial,
		Subject:      pkix.Name{CommonName: leaf.CommonName},
		DNSNames:     leaf.Hosts,
		NotBefore:    now.Add(-backdate),
		NotAfter:     now.Add(leafLifetime),
		KeyUsage:     x509.KeyUsageDigitalSignature,
		ExtKeyUsage:  []x509.ExtKeyUsage{leaf.Usage},
	}, p.cert, key.Public(), p.key)
	if err != nil {
		return keyPair{}, fmt.Errorf("signing the certificate of %s: %w", leaf.CommonName, err)
	}
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return keyPair{}, fmt.Errorf("reading the certificate of %s: %w", leaf.CommonName, err)
	}
	return keyPair{cert, key}, nil
}

func (p keyPair) encode() (certPEM, keyPEM []byte, err error) {
	if certPEM, err = certutil.EncodeCertificates(p.cert); err != nil {
		return nil, nil, fmt.Errorf("encoding a certificate: %w", err)
	}
	if keyPEM, err = keyutil.MarshalPrivateKeyToPEM(p.key); err != nil {
		return nil, nil, fmt.Errorf("encoding a key: %w", err)
	}
	return certPEM, keyPEM, nil
}

// decodeKeyPair parses a key and the first certificate of certPEM, and fails unless they match.
func decodeKeyPair(certPEM, keyPEM []byte) (keyPair, error) {
	parsed, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return keyPair{}, fmt.Errorf("reading a certificate and its key: %w", err)
	}
	key, ok := parsed.PrivateKey.(crypto.Signer)
	if !ok {
		return keyPair{}, errors.New("reading a certificate: its key cannot sign")
	}
	return keyPair{parsed.Leaf, key}, nil
}

func newKeyPEM() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, fmt.Errorf("making a key: %w", err)
	}
	encoded, err := keyutil.MarshalPrivateKeyToPEM(key)
	if err != nil {
		return nil, fmt.Errorf("encoding a key: %w", err)
	}
	return encoded, nil
}

func decodeKey(keyPEM []byte) (crypto.Signer, error) {
	parsed, err := keyutil.ParsePrivateKeyPEM(keyPEM)
	if err != nil {
		return nil, fmt.Errorf("reading a key: %w", err)
	}
	key, ok := parsed.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("a %T cannot sign", parsed)
	}
	return key, nil
}
