package remotetls_test

import (
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/driverkit/remotetls"
)

func TestOnlyLoopbackLocalhostAndSocketsAreLocal(t *testing.T) {
	t.Parallel()
	for _, host := range []string{"", ":5432", "localhost", "LOCALHOST.:3306", "127.0.0.2", "[::1]:5432", "::1", "0.0.0.0", "/run/postgresql", "@pg"} {
		if remotetls.IsRemote(host) {
			t.Errorf("%q counts as remote", host)
		}
	}
	for _, host := range []string{"db", "db:5432", "localhost.example.com", "127.0.0.1.example.com", "192.0.2.1", "[2001:db8::1]:5432"} {
		if !remotetls.IsRemote(host) {
			t.Errorf("%q counts as local", host)
		}
	}
}

func TestOnlyAnErrorAboutTLSSuggestsTurningItOff(t *testing.T) {
	t.Parallel()
	remedies := remotetls.Remedies{Unencrypted: "tls=false"}
	if err := remedies.ExplainIfAboutTLS(nil); err != nil {
		t.Errorf("a success became %v", err)
	}
	for message, want := range map[string]bool{
		"x509: certificate signed by unknown authority": true, "SSL is not enabled on the server": true,
		"password authentication failed": false, "connection refused": false,
	} {
		cause := errors.New(message)
		if err := remedies.ExplainIfAboutTLS(cause); !errors.Is(err, cause) || strings.Contains(err.Error(), "tls=false") != want {
			t.Errorf("got %q, want the remedy: %t", err, want)
		}
	}
}
