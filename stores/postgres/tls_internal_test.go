package postgres

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/stores/internal/tlsurl"
)

func TestRemoteURLThatOnlySkipsVerificationIsStillEncrypted(t *testing.T) { //nolint:paralleltest // it sets environment variables
	for _, name := range []string{"PGSSLMODE", "PGSERVICE", "PGSSLROOTCERT"} {
		t.Setenv(name, "")
	}
	for query, want := range map[string]string{"": "verify-full", "?sslaccept=accept_invalid_certs": "require"} {
		s, asked, _, err := cutTLS("postgres://db.example.com/shop" + query)
		if err != nil {
			t.Fatal(err)
		}
		s["host"] = "db.example.com"
		s.verifyByDefault(asked)
		if s["sslmode"] != want {
			t.Errorf("%q: got sslmode=%s, want %s", query, s["sslmode"], want)
		}
	}
}

func TestRemoteServerIsVerifiedUnlessTheURLOrTheEnvironmentDecides(t *testing.T) { //nolint:paralleltest // it sets environment variables
	for _, c := range []struct{ query, env, want string }{
		{"sslmode=disable", "", "disable"},
		{"sslmode=require", "", "require"},
		{"sslmode=pqgo-mine", "", "pqgo-mine"},
		{"", "PGSSLMODE=disable", ""},
		{"", "PGSERVICE=shop", ""},
		{"service=shop", "", ""},
		{"", "PGSSLROOTCERT=ca.pem", ""},
		{"ssl=true", "", "verify-full"},
		{"ssl=true", "PGSSLMODE=disable", "verify-full"},
		{"sslaccept=accept_invalid_certs", "PGSSLROOTCERT=ca.pem", "require"},
	} {
		for _, name := range []string{"PGSSLMODE", "PGSERVICE", "PGSSLROOTCERT"} {
			t.Setenv(name, "")
		}
		if name, value, ok := strings.Cut(c.env, "="); ok {
			t.Setenv(name, value)
		}
		security, asked, address, err := cutTLS("postgres://db.example.com/shop?" + c.query)
		if err != nil {
			t.Fatal(err)
		}
		s, err := parseConnParams(address, security)
		if err != nil {
			t.Fatal(err)
		}
		s.verifyByDefault(asked)
		if s["sslmode"] != c.want {
			t.Errorf("%q with %q: got sslmode=%s, want %q", c.query, c.env, s["sslmode"], c.want)
		}
	}
}

func TestLocalServerNeedsNoTLSByDefault(t *testing.T) {
	t.Setenv("PGHOSTADDR", "")
	if s := (connParams{"host": "localhost,/run/postgresql"}); s.verifyByDefault(tlsurl.Settings{}) || s["sslmode"] != "" {
		t.Errorf("got sslmode=%s, want none", s["sslmode"])
	}
}
