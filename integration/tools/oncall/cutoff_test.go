package oncall_test

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// cutOffStatements returns the statements of the move guide's listing that has this text, for the given user.
func cutOffStatements(t *testing.T, text, user string) []string {
	t.Helper()
	guide, err := os.ReadFile("../../../docs/how-to/move-to-another-store.md")
	testenv.Must(t, err)
	for _, listing := range regexp.MustCompile("(?s)```sql\n(.*?);\n *```").FindAllStringSubmatch(string(guide), -1) {
		if strings.Contains(listing[1], text) {
			return strings.Split(regexp.MustCompile(`\bapp\b`).ReplaceAllString(listing[1], user), ";\n")
		}
	}
	t.Fatalf("the guide has no listing with %q", text)
	return nil
}

func TestMoveGuideCutsOffAProcessThatIsStillConnected(t *testing.T) {
	t.Parallel()
	for server, c := range map[testenv.Name]struct{ listing, create string }{
		testenv.Postgres: {"pg_terminate_backend", "CREATE USER app PASSWORD 'old'"},
		testenv.MySQL:    {"KILL", "CREATE USER app IDENTIFIED BY 'old'"},
	} {
		t.Run(string(server), func(t *testing.T) {
			t.Parallel()
			place, user := allstores.NewPlace(t, server), testenv.UniqueName()
			operator := sqlx.MustOpen(place.Driver, place.DSN)
			t.Cleanup(func() { _ = operator.Close() })
			operator.MustExec(strings.Replace(c.create, "app", user, 1))
			t.Cleanup(func() { operator.MustExecContext(context.WithoutCancel(t.Context()), "DROP USER "+user) })

			dsn := regexp.MustCompile(`^(\w+://)?[^@]*@`).ReplaceAllString(place.DSN, "${1}"+user+":old@")
			forgotten := sqlx.MustOpen(place.Driver, regexp.MustCompile(`\)/[^?]*`).ReplaceAllString(dsn, ")/")) // it may use no MySQL database
			t.Cleanup(func() { _ = forgotten.Close() })
			query := func() error { return testenv.ErrorOf(forgotten.ExecContext(t.Context(), "SELECT 1")) }
			testenv.Must(t, query())

			statements := cutOffStatements(t, c.listing, user)
			operator.MustExec(statements[0])
			testenv.Must(t, query()) // an open connection outlives its password
			var printed []string
			testenv.Must(t, operator.Select(&printed, statements[1]))
			for _, line := range printed {
				if strings.HasPrefix(line, "KILL") {
					operator.MustExec(line)
				}
			}

			// The server closes the connection a moment later, and the pool then tries to open another.
			for err := query(); err == nil || !regexp.MustCompile("(?i)password").MatchString(err.Error()); err = query() {
				if len(printed) == 0 {
					t.Fatal("the guide's statements found no connection")
				}
			}
		})
	}
}
