package tests_test

import (
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func TestOnlyTheCorruptRecordThatWasReadIsDiscarded(t *testing.T) {
	t.Parallel()
	b, r := record(t)
	p := claimOf("order")
	claim := b.mustClaim(p, driver.DecisionClaimed)
	discard := resolutionOf(p, claim, driver.ResolveDiscard)
	wantKept := func(name string, resolution driver.ResolveParams, want error) {
		t.Helper()
		if res, err := b.Resolve(t.Context(), resolution); res.Applied || !errors.Is(err, want) || b.rows() != 1 {
			t.Fatalf("%s: got %+v and %v, want the record to stay, and the error %v", name, res, err, want)
		}
	}

	wantKept("a healthy record", discard, nil)
	b.db.MustExec("UPDATE idem_records SET format = 2")
	wantKept("a newer format", discard, driver.ErrNewerFormat)
	b.db.MustExec("UPDATE idem_records SET format = 1, state = 99")
	wantKept("another action", resolutionOf(p, claim, driver.ResolveForget), driver.ErrCorrupt)

	other := setupAt(t, b.path)
	r.after = func(string) error {
		r.after = nil
		return testenv.ErrorOf(other.db.Exec("UPDATE idem_records SET fence = fence + 1, token = randomblob(16)"))
	}
	wantKept("a replaced record", discard, driver.ErrConflict)

	if res, err := b.Resolve(t.Context(), discard); err != nil || !res.Applied || b.rows() != 0 {
		t.Errorf("got %+v and %v, want the record to be deleted", res, err)
	}
}

func TestPurgeRemovesOnlyWhatNoRetryNeeds(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.table = idemsql.DefaultTable
	b.addWorkForAPurge(claimOf(newID()))
	for _, want := range []driver.PurgeResult{{Purged: 1, Erased: 1}, {}} {
		if got, err := b.Purge(t.Context(), driver.PurgeParams{Limit: 10}); err != nil || got != want {
			t.Errorf("got %+v and %v, want %+v", got, err, want)
		}
	}

	var postponed int
	inAMinute := time.Now().Add(time.Minute).UnixMicro()
	testenv.Must(t, b.db.Get(&postponed, "SELECT count(*) FROM idem_records WHERE scope = CAST('0:,0:,' AS BLOB) AND purge_at % 1000000000000000000 > ?", inAMinute))
	if postponed != 2 {
		t.Errorf("%d rows were postponed, want the running key's step link and the recent outcome's erase task", postponed)
	}
}

func TestRecordsAndStepsShareThePurgeLimit(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.table = idemsql.DefaultTable
	p := claimOf("order")
	b.claimWithStep(p)
	b.db.MustExec("UPDATE idem_records SET purge_at = 1 WHERE token = ?", p.Token[:])
	b.makeCleanupDue()
	for _, want := range []int{1, 1, 0} {
		if got, err := b.Purge(t.Context(), driver.PurgeParams{Limit: 1}); err != nil || got.Purged != want {
			t.Fatalf("got %+v and %v, want Purged=%d", got, err, want)
		}
	}
}

// A second Forget couldn't find the task either, so an error would only hide that the key is free.
func TestKeyIsForgottenAlthoughItsEraseTaskCannotBeCleared(t *testing.T) {
	t.Parallel()
	b, p := setup(t), claimOf("order")
	claim := b.completeWithStep(p)
	b.db.MustExec(`CREATE TRIGGER refuse BEFORE UPDATE ON idem_records WHEN old.purge_at >= 5000000000000000000
		BEGIN SELECT RAISE(ABORT, 'refused'); END`)
	if res, err := b.Resolve(t.Context(), resolutionOf(p, claim, driver.ResolveForget)); err != nil || !res.Applied {
		t.Errorf("got %+v and %v, want the key to be forgotten", res, err)
	}
}
