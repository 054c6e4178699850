package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

func TestSweepsShrinkABacklogOfCommitMarks(t *testing.T) {
	t.Parallel()
	synctest.Test(t, sweepBacklogOfCommitMarks) // a sweep has a time limit, which a slow machine must not reach
}

func sweepBacklogOfCommitMarks(t *testing.T) {
	t.Helper()
	b := setup(t)
	store := b.sweeping(t)
	op, err := idem.New("payments", store, idem.AtLeastOnce, idem.WithOwnTransaction())
	testenv.Must(t, err)
	pay := func(prefix string, calls int) {
		for i := range calls {
			testenv.Must(t, idem.Do(t.Context(), prefix+strconv.Itoa(i), func(ctx context.Context) error {
				tx := b.db.MustBegin()
				return errors.Join(testenv.ErrorOf(store.Enlist(ctx, tx)), tx.Commit())
			}, idem.On(op)))
			synctest.Wait()
		}
	}

	const busyDay, quietDay = 20, 10
	pay("busy", busyDay)
	const threeDays = "259200000000" // in µs
	b.db.MustExec("UPDATE idem_records SET purge_at = purge_at - " + threeDays)
	pay("quiet", quietDay)

	var marks int
	testenv.Must(t, b.db.Get(&marks, "SELECT count(*) FROM idem_records WHERE scope = ?", []byte("0:,0:,")))
	if marks >= busyDay {
		t.Errorf("the table has %d marks after the quiet day, want fewer than the %d that it began with", marks, busyDay)
	}
}

func TestOperatorSeesOnlyACommittedMarkAndDoesNotWaitForAnOpenOne(t *testing.T) {
	t.Parallel()
	eachTill(t, func(t *testing.T, x till) {
		t.Helper()
		wantCommitted := func(want bool) {
			record, err := admin.New(x.store, nil).Show(t.Context(), admin.KeyOf(admin.Name{Operation: "payments", Key: "k"}))
			if err != nil || record.Committed() != want || len(record.Steps) > 0 {
				t.Errorf("got %+v, %v; want no steps, and a commit: %t", record, err, want)
			}
		}
		x.want(x.process(), func(ctx context.Context) error {
			return errors.Join(errInterrupted, x.inEnlistedTx(ctx, func(ctx context.Context, tx *sql.Tx) error {
				wantCommitted(false)
				return x.addEntry(ctx, tx)
			}))
		}, errInterrupted, 1)
		wantCommitted(true)
	})
}

// storeThatCannotListSteps fails as a store does if that one query times out.
type storeThatCannotListSteps struct{ *idemsql.Store }

func (storeThatCannotListSteps) Steps(context.Context, driver.StepsParams) (driver.StepsResult, error) {
	return driver.StepsResult{}, context.DeadlineExceeded
}

func TestOperatorSeesACommitEvenIfTheStepsCannotBeListed(t *testing.T) {
	t.Parallel()
	eachTill(t, func(t *testing.T, x till) {
		t.Helper()
		x.want(x.process(), func(ctx context.Context) error {
			return errors.Join(errInterrupted, x.inEnlistedTx(ctx, x.addEntry))
		}, errInterrupted, 1)

		operator := admin.New(storeThatCannotListSteps{x.store}, nil)
		record, err := operator.Show(t.Context(), admin.KeyOf(admin.Name{Operation: "payments", Key: "k"}))
		if err != nil || !record.CommittedWithoutResult() {
			t.Errorf("got %+v, %v; want a commit without a result", record, err)
		}
	})
}
