// Package tlsurl turns the parameters of a URL into TLS settings. It understands the same spellings for every kind of
// store, and refuses a parameter about TLS that it does not understand.
package tlsurl

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
)

// Use says whether connections are encrypted. If a URL has several values, the highest counts.
type Use uint8

// The values of [Use]. 0 means that the URL does not say.
const (
	Off       Use = iota + 1
	Preferred     // if the server offers it
	Required
)

// Check says how the certificate of the server is checked. If a URL has several values, the highest counts.
type Check uint8

// The values of [Check]. 0 means that the URL does not say.
const (
	None      Check = iota + 1
	IfNamedCA       // like Chain if the URL names a CA, otherwise like None
	Chain           // a trusted CA has issued the certificate, for any name
	Full            // a trusted CA has issued the certificate for the name of the host
)

// SystemCA is the value of [Settings.CA] that stands for the authorities that the system trusts.
const SystemCA = "system"

// Settings are what a URL says about TLS.
type Settings struct {
	Use   Use
	Check Check

	// Each of these is the name of a file in the PEM format, or the content of such a file.
	CA, Certificate, Key string

	skipHostnameCheck bool // a parameter waives the check of the host's name
}

// Wanted reports whether the URL asks for TLS, by a parameter or by naming a file.
func (s Settings) Wanted() bool {
	return s.Use > Off || s.Use == 0 && cmp.Or(s.CA, s.Certificate, s.Key) != ""
}

// CheckOr returns None, Chain or Full. usual applies if the URL does not say.
func (s Settings) CheckOr(usual Check) Check {
	check := cmp.Or(s.Check, usual)
	switch {
	case check == IfNamedCA && s.CA == "":
		return None
	case check == IfNamedCA && s.CA == SystemCA: // anybody can get a certificate for some name from the system's CAs
		check = Full
	case check == IfNamedCA:
		return Chain
	}
	if check == Full && s.skipHostnameCheck {
		return Chain
	}
	return check
}

// Config reads the files, and returns the configuration of a client. Unless the URL says otherwise, the certificate of
// the server must be valid for one of the names. Without names, it must be valid for the ServerName that the caller sets.
func (s Settings) Config(names ...string) (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12}

	if s.CA != "" && s.CA != SystemCA {
		authorities, err := Read("CA certificate", s.CA)
		if err != nil {
			return nil, err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(authorities) {
			return nil, errors.New("the store's CA file contains no certificate; use a PEM file")
		}
	}

	if s.Certificate != "" || s.Key != "" {
		pair, err := s.keyPair()
		if err != nil {
			return nil, err
		}
		// With tls.Config.Certificates, crypto/tls would send the client certificate only if the server lists that certificate's issuer.
		config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) { return &pair, nil }
	}

	check := s.CheckOr(Full)
	if check == Full && len(names) == 0 {
		return config, nil
	}

	// The check of crypto/tls accepts exactly one host name, so VerifyConnection replaces it.
	config.InsecureSkipVerify = true
	if check != None {
		config.VerifyConnection = func(state tls.ConnectionState) error {
			return verifyServerCertificate(state, config.RootCAs, check, names)
		}
	}
	return config, nil
}

func (s Settings) keyPair() (tls.Certificate, error) {
	certificate, err := Read("client certificate", cmp.Or(s.Certificate, s.Key))
	if err != nil {
		return tls.Certificate{}, err
	}
	key, err := Read("client key", cmp.Or(s.Key, s.Certificate))
	if err != nil {
		return tls.Certificate{}, err
	}

	pair, err := tls.X509KeyPair(certificate, key)
	if err != nil {
		return pair, fmt.Errorf("invalid client certificate for the store (pass sslcert with an unencrypted sslkey, "+
			"or use sslrootcert for a CA file): %w", err)
	}
	return pair, nil
}

// IsInline reports whether a field of [Settings] has the content of a file instead of its name.
func IsInline(file string) bool { return strings.Contains(file, "-----BEGIN") }

// Read returns the content of a file of [Settings]. what names it in errors.
func Read(what, file string) ([]byte, error) {
	if IsInline(file) {
		return []byte(file), nil
	}
	content, err := os.ReadFile(file) //nolint:gosec // the URL comes from the operator
	if err != nil {
		return nil, fmt.Errorf("cannot read the store's %s: %w", what, err)
	}
	return content, nil
}

func verifyServerCertificate(state tls.ConnectionState, roots *x509.CertPool, check Check, names []string) error {
	leaf := state.PeerCertificates[0] // a TLS client always receives a certificate
	options := x509.VerifyOptions{Roots: roots, Intermediates: x509.NewCertPool()}
	for _, intermediate := range state.PeerCertificates[1:] {
		options.Intermediates.AddCert(intermediate)
	}
	if _, err := leaf.Verify(options); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: err}
	}

	if check == Chain || slices.ContainsFunc(names, func(name string) bool { return leaf.VerifyHostname(name) == nil }) {
		return nil
	}
	return &tls.CertificateVerificationError{UnverifiedCertificates: state.PeerCertificates, Err: leaf.VerifyHostname(names[0])}
}
