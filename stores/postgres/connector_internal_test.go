package postgres

import (
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"io"
	"net"
	"strings"
	"testing"
)

// refuseLogin acts as a server that accepts TLS, and then refuses the login in the named routine.
func refuseLogin(conn net.Conn, certificate tls.Certificate, routine string) {
	defer conn.Close()
	const sslRequestLength = 8
	for {
		var length uint32
		_ = binary.Read(conn, binary.BigEndian, &length)
		_, _ = io.CopyN(io.Discard, conn, int64(length)-4)
		if length != sslRequestLength {
			break
		}
		_, _ = io.WriteString(conn, "S")
		conn = tls.Server(conn, &tls.Config{Certificates: []tls.Certificate{certificate}, SessionTicketsDisabled: true})
	}
	fields := "SFATAL\x00C28000\x00Mlogin refused\x00R" + routine + "\x00\x00"
	_, _ = conn.Write(append(binary.BigEndian.AppendUint32([]byte("E"), uint32(len(fields)+4)), fields...))
}

func TestRefusedLoginSuggestsPlainTextOnlyIfTheURLAllowsItAndItCouldHelp(t *testing.T) {
	t.Parallel()
	public, private, _ := ed25519.GenerateKey(rand.Reader)
	der, err := x509.CreateCertificate(rand.Reader, new(x509.Certificate), new(x509.Certificate), public, private)
	if err != nil {
		t.Fatal(err)
	}

	for _, c := range []struct {
		sslmode, routine string
		want             bool
	}{
		{"prefer", "ClientAuthentication", true},
		{"prefer", "auth_failed", false},
		{"disable", "ClientAuthentication", false},
	} {
		s := connParams{"host": "127.0.0.1", "user": "app", "sslmode": c.sslmode}
		_, err := s.connect(t.Context(), func(context.Context, string, string) (net.Conn, error) {
			client, server := net.Pipe()
			go refuseLogin(server, tls.Certificate{Certificate: [][]byte{der}, PrivateKey: private}, c.routine)
			return client, nil
		})
		if err == nil || !strings.Contains(err.Error(), "login refused") || strings.Contains(err.Error(), "add sslmode=disable") != c.want {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}
