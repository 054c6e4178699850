package tests_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

func TestNewGivesUpOnAFileThatStaysLocked(t *testing.T) {
	t.Parallel()
	b := setup(t)
	defer b.lock()()
	impatient := sqlx.MustOpen("sqlite", b.path)
	defer impatient.Close()
	_, errLocked := impatient.ExecContext(t.Context(), "DELETE FROM effects")

	synctest.Test(t, func(t *testing.T) {
		db := scriptdb.Open(t, nil)
		db.OnConnect = func(context.Context) error { return errLocked }
		began := time.Now()
		_, err := idemsql.New(t.Context(), db.DB)
		if waited := time.Since(began); !errors.Is(err, driver.ErrBusy) || waited.Round(time.Second) != idemsql.BusyWait {
			t.Errorf("got %v after %v, want ErrBusy after BusyWait", err, waited)
		}
	})
}
