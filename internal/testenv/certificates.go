package testenv

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// Certificates returns a folder with certificates. For each name it has NAME.crt, NAME.key, and
// both in NAME.pem.
//
//	ca      a private authority
//	server  issued by ca for the name localhost, and for no IP address
//	client  issued by ca
//	other   another authority
func Certificates(tb testing.TB) (dir string) {
	tb.Helper()

	dir = tb.TempDir()
	authority := x509.Certificate{IsCA: true, KeyUsage: x509.KeyUsageCertSign}

	ca := issue(tb, filepath.Join(dir, "ca"), authority, nil)
	issue(tb, filepath.Join(dir, "other"), authority, nil)
	issue(tb, filepath.Join(dir, "server"), x509.Certificate{DNSNames: []string{"localhost"}}, ca)
	issue(tb, filepath.Join(dir, "client"), x509.Certificate{}, ca)

	return dir
}

type issuer struct {
	certificate *x509.Certificate
	key         *ecdsa.PrivateKey
}

// issue writes the files of a certificate. Without an issuer, the certificate signs itself.
func issue(tb testing.TB, path string, template x509.Certificate, by *issuer) *issuer {
	tb.Helper()

	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	Must(tb, err)

	template.Subject = pkix.Name{CommonName: filepath.Base(path), Organization: []string{filepath.Base(path)}}
	template.BasicConstraintsValid = true
	template.NotBefore = time.Now().Add(-time.Hour)
	template.NotAfter = time.Now().Add(24 * time.Hour)

	if by == nil {
		by = &issuer{certificate: &template, key: key}
	}

	signed, err := x509.CreateCertificate(rand.Reader, &template, by.certificate, key.Public(), by.key)
	Must(tb, err)
	secret, err := x509.MarshalPKCS8PrivateKey(key)
	Must(tb, err)

	public := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: signed})
	private := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: secret})

	for extension, content := range map[string][]byte{".crt": public, ".key": private, ".pem": slices.Concat(public, private)} {
		Must(tb, os.WriteFile(path+extension, content, 0o600))
	}

	certificate, err := x509.ParseCertificate(signed)
	Must(tb, err)

	return &issuer{certificate: certificate, key: key}
}
