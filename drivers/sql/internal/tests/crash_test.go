package tests_test

import (
	"context"
	"os"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// crashed is the exit status of crashProcess.
const crashed = 3

// crashProcess exits in the middle of an ExactlyOnce function, after its effect.
func crashProcess(path string) error {
	db := sqlx.MustOpen("sqlite", idemsql.SQLiteDSN(path))
	s, err := idemsql.New(context.Background(), db)
	if err != nil {
		return err
	}
	b := &testStore{Store: s, db: db, path: path}
	_, err = b.transact(context.Background(), claimOf("x"), func(ctx context.Context) error {
		if effect("x")(ctx) == nil {
			os.Exit(crashed)
		}
		return nil
	})
	return err
}

func TestEffectOfACrashedExactlyOnceFunctionIsRolledBack(t *testing.T) {
	t.Parallel()
	s := setup(t)
	cmd := crashingChild.Command(t, s.path)
	_ = cmd.Run()
	if code := cmd.ProcessState.ExitCode(); code != crashed {
		t.Fatalf("the process exited with status %d", code)
	}
	s.unchanged("after the crash", "x")
	_, err := s.transact(t.Context(), claimOf("x"), effect("x"))
	testenv.Must(t, err)
	s.mustClaim(claimOf("x"), driver.DecisionCompleted)
}
