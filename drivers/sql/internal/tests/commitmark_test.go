package tests_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

func TestCommitMarkIsNotSoughtInATransactionOfAnotherPool(t *testing.T) {
	t.Parallel()
	b, other, p := setup(t), setup(t), claimOf("order")
	isCommitted := markCall(p, enlist.Marks.IsCommittedInTx, 1)
	testenv.Must(t, isCommitted(t.Context(), b.Store))
	testenv.Must(t, isCommitted.joined()(t.Context(), b.Store))

	testenv.Must(t, testenv.ErrorOf(other.transact(t.Context(), p, func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		tx.MustExec("ALTER TABLE idem_records RENAME TO hidden") // so that any statement of b's would fail
		defer tx.MustExec("ALTER TABLE hidden RENAME TO idem_records")
		return isCommitted(ctx, b.Store)
	})))
}

func TestLookingForACommitMarkNeitherAddsNorRemovesIt(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	b, p := s.openWithOneConn(t, s.open(t)), claimOf("order")
	marks := traits.Of(b.Store).CommitMarks
	mark := enlist.Mark{Key: p.Key, Generation: b.mustClaim(p, driver.DecisionClaimed).Generation, Token: p.Token, Format: 1}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	marks.Prepare(ctx) // must give back the pool's only slot

	for _, want := range []bool{false, true} {
		if want {
			tx := b.db.MustBegin()
			testenv.Must(t, errors.Join(testenv.ErrorOf(marks.Add(b.Join(ctx, tx), mark)), tx.Commit()))
		}
		var inTx bool
		_, err := b.transact(ctx, claimOf(newID()), func(ctx context.Context) (err error) {
			inTx, err = marks.IsCommittedInTx(ctx, mark)
			return err
		})
		testenv.Must(t, err)
		if visible, err := marks.IsVisible(ctx, mark); err != nil || inTx != want || visible != want {
			t.Errorf("got %t in a transaction, and then %t and %v; want %t", inTx, visible, err, want)
		}
	}
}
