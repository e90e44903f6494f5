package source

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Files are the mounted Secrets of a source. A directory may be missing.
type Files struct {
	SecretDir, TLSDir string
	// The names of the Secrets that the JobSource refers to; empty for none.
	CredentialsSecret, CASecret, ClientSecret string
}

// check returns an error if a Secret is missing. Without its files an adapter would connect without
// TLS, or under the pod's own identity.
func (f Files) check() error {
	credentials, _ := os.ReadDir(f.SecretDir)
	exists := func(name string) bool {
		_, err := os.Stat(filepath.Join(f.TLSDir, name))
		return err == nil
	}
	switch {
	// The kubelet's own entries begin with two dots.
	case f.CredentialsSecret != "" && !slices.ContainsFunc(credentials, func(e fs.DirEntry) bool { return !strings.HasPrefix(e.Name(), "..") }):
		return fmt.Errorf("%w: %s, with the credentials", errSecretMissing, f.CredentialsSecret)
	case f.CASecret != "" && !exists("ca.crt"):
		return fmt.Errorf("%w: %s, with the CA certificate", errSecretMissing, f.CASecret)
	case f.ClientSecret != "" && !(exists("tls.crt") && exists("tls.key")):
		return fmt.Errorf("%w: %s, with tls.crt and tls.key", errSecretMissing, f.ClientSecret)
	}
	return nil
}

// Secret returns the value of a key without a final line break, or "" if there is no such key.
func (f Files) Secret(key string) (string, error) {
	value, err := readOptional(f.SecretDir, key)
	return strings.TrimRight(string(value), "\r\n"), err
}

// TLS returns the configuration for ca.crt, tls.crt and tls.key, or nil if none of them exists. If
// it is not nil, the adapter must not connect without TLS. It has no ServerName.
func (f Files) TLS() (*tls.Config, error) {
	ca, caErr := readOptional(f.TLSDir, "ca.crt")
	certificate, certificateErr := readOptional(f.TLSDir, "tls.crt")
	key, keyErr := readOptional(f.TLSDir, "tls.key")
	if err := errors.Join(caErr, certificateErr, keyErr); err != nil || ca == nil && certificate == nil && key == nil {
		return nil, err
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12}
	if ca != nil {
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(ca) {
			return nil, fmt.Errorf("%w: ca.crt holds no PEM certificate", ErrMisconfigured)
		}
	}
	if certificate != nil || key != nil {
		pair, err := tls.X509KeyPair(certificate, key)
		if err != nil {
			return nil, fmt.Errorf("%w: tls.crt and tls.key are no key pair: %w", ErrMisconfigured, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	return config, nil
}

// version changes when any of the files does.
func (f Files) version() string {
	sum := sha256.New()
	for _, dir := range []string{f.SecretDir, f.TLSDir} {
		entries, _ := os.ReadDir(dir) // Secret and TLS report what cannot be read
		for _, entry := range entries {
			if content, err := os.ReadFile(filepath.Join(dir, entry.Name())); err == nil {
				fmt.Fprintf(sum, "%q %q\n", entry.Name(), content)
			}
		}
	}
	return string(sum.Sum(nil))
}

func readOptional(dir, name string) ([]byte, error) {
	if dir == "" {
		return nil, nil
	}
	content, err := os.ReadFile(filepath.Join(dir, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%w: %w", ErrMisconfigured, err)
	}
	return content, nil
}
