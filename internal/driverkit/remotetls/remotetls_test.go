package remotetls_test

import (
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
