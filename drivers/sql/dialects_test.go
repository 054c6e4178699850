package idemsql

import (
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/drivers/sql/internal/dialect"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/mysql"
	"github.com/idem-go/idem/drivers/sql/internal/dialect/postgres"
)

func TestDatabaseIsRecognisedByItsVersion(t *testing.T) {
	t.Parallel()
	for version, want := range map[string]*dialect.Dialect{
		"PostgreSQL 15.18 (Debian 15.18-0+deb12u1) on x86_64-pc-linux-gnu, compiled by gcc, 64-bit":               &postgres.Dialect,
		"PostgreSQL 18beta1 on aarch64-unknown-linux-musl":                                                        &postgres.Dialect,
		"PostgreSQL 12.22 on x86_64-pc-linux-gnu":                                                                 nil,
		"PostgreSQL 15.12-YB-2025.1.0.1-b0 on x86_64-pc-linux-gnu, compiled by clang version 17.0.6, 64-bit":      nil,
		"CockroachDB CCL v25.2.2 (x86_64-pc-linux-gnu, built 2025/06/23 13:46:30, go1.23.7 X:nocoverageredesign)": nil,
		"9.7.4":                     &mysql.Dialect,
		"8.0.36-0ubuntu0.22.04.1":   &mysql.Dialect,
		"5.7.44-log":                nil,
		"8.0.11-TiDB-v8.4.0":        nil,
		"10.11.19-MariaDB-0+deb12":  &mysql.MariaDB,
		"5.5.5-10.6.21-MariaDB-log": &mysql.MariaDB,
		"10.5.29-MariaDB":           nil,
		"8.4.6-Vitess":              &mysql.Vitess,
		"8.0.31-PlanetScale":        &mysql.Vitess,
		"5.7.9-vitess-12.0.0":       nil,
		"none":                      nil,
	} {
		d, err := dialectForVersion("SELECT version()", version)
		if want == nil && !errors.Is(err, driver.ErrUnfit) || want != nil && (err != nil || d != want) {
			t.Errorf("%s is recognised as %v, %v", version, d, err)
		}
	}
}

func TestErrorForAnOldDatabaseSaysWhatToUpgrade(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ query, version, want string }{
		{"SELECT version()", "5.7.44-log", "upgrade the server"},
		{"SELECT sqlite_version()", "3.34.0", "your Go driver"},
	} {
		if _, err := dialectForVersion(c.query, c.version); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want an error with %q", c.version, err, c.want)
		}
	}
}
