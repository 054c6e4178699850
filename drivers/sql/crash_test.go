package idemsql_test

import (
	"context"
	"os"
	"os/exec"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// crashed is the exit status of crashProcess.
const crashed = 3

// crashProcess exits in the middle of an ExactlyOnce function, after its effect.
func crashProcess(path string) int {
	db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(path))
	s, err := idemsql.New(context.Background(), db)
	if err != nil {
		return 1
	}
	b := &bundle{Store: s, db: db, path: path}
	_, _ = b.transact(context.Background(), claimOf("x"), func(ctx context.Context) error {
		if effect("x")(ctx) == nil {
			os.Exit(crashed)
		}
		return nil
	})
	return 1
}

func TestEffectOfACrashedExactlyOnceFunctionIsRolledBack(t *testing.T) {
	t.Parallel()
	s := setup(t)
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), crashEnv+"="+s.path)
	_ = cmd.Run()
	if code := cmd.ProcessState.ExitCode(); code != crashed {
		t.Fatalf("the process exited with status %d", code)
	}
	s.unchanged("after the crash", "x")
	_, err := s.transact(t.Context(), claimOf("x"), effect("x"))
	testenv.Must(t, err)
	s.mustClaim(claimOf("x"), driver.DecisionCompleted)
}
