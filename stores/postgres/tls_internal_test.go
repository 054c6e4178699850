package postgres

import (
	"testing"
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
