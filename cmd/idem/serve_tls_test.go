package main

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"runtime"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// beforeTLS starts an at-most-once gateway in front of a service with the TLS settings. The service
// answers with the HTTP version of the request, the protocol of ALPN, and whether the session was
// resumed.
func beforeTLS(t *testing.T, settings *tls.Config) (*process, *httptest.Server) {
	t.Helper()
	if runtime.GOOS != "linux" {
		t.Skip("the gateway must read the certificate of the service from SSL_CERT_FILE")
	}
	service := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		fmt.Fprintf(w, "%s %q resumed=%v", r.Proto, r.TLS.NegotiatedProtocol, r.TLS.DidResume)
	}))
	service.TLS = settings
	service.StartTLS()
	t.Cleanup(service.Close)

	roots := filepath.Join(t.TempDir(), "roots.pem")
	certificate := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: service.Certificate().Raw})
	testenv.Must(t, os.WriteFile(roots, certificate, 0o600))
	return startWith(t, []string{"SSL_CERT_FILE=" + roots}, "--upstream", service.URL, "--guarantee", "at-most-once"), service
}

func TestNewConnectionSpeaksHTTP11AndResumesItsTLSSession(t *testing.T) {
	t.Parallel()
	for name, version := range map[string]uint16{"TLS 1.2": tls.VersionTLS12, "TLS 1.3": tls.VersionTLS13} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, _ := beforeTLS(t, &tls.Config{MaxVersion: version, NextProtos: []string{"h2", "http/1.1"}})
			for i := range 3 {
				want := fmt.Sprintf(`HTTP/1.1 "" resumed=%v`, i > 0)
				if a := p.post("/pay", fmt.Sprint("pay-", i), "500"); a.body != want {
					t.Errorf("payment %d: got %d %q, want %q", i, a.status, a.body, want)
				}
			}
		})
	}
}

func TestNewConnectionNeedsNeitherALPNNorResumptionFromTheService(t *testing.T) {
	t.Parallel()
	for name, settings := range map[string]*tls.Config{
		"without ALPN":                  {NextProtos: []string{}},
		"names only h2, takes HTTP/1.1": {NextProtos: []string{"h2"}},
		"refuses HTTP/1.1 by ALPN only": {NextProtos: []string{"other"}}, // with h2, a server of Go accepts HTTP/1.1 too
		"without session tickets":       {SessionTicketsDisabled: true},
		"forgets its sessions": {
			UnwrapSession: func([]byte, tls.ConnectionState) (*tls.SessionState, error) { return nil, nil }, //nolint:nilnil // no such session
		},
		"asks for a client certificate": {ClientAuth: tls.VerifyClientCertIfGiven},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			p, _ := beforeTLS(t, settings)
			for i := range 3 {
				if a := p.post("/pay", fmt.Sprint("pay-", i), "500"); a.status != http.StatusOK {
					t.Errorf("payment %d: got %d %q, want 200", i, a.status, a.body)
				}
			}
		})
	}
}
