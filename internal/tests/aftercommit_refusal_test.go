package tests_test

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// A program that ignores AfterCommit's error would otherwise lose its callback in silence.
func TestRefusedAfterCommitSendsANotice(t *testing.T) {
	t.Parallel()
	d, db := allstores.SQL(t, testenv.SQLite)
	var notices []idem.Notice
	op := stores.Operation(t, "orders", d, idem.AtLeastOnce, idem.WithOwnTransaction(),
		idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) { notices = append(notices, n) }}))

	var refusal error
	testenv.Must(t, idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
		tx := db.MustBegin()
		defer func() { _ = tx.Rollback() }()
		if _, err := d.(*idemsql.Store).Enlist(ctx, tx); err != nil {
			return err
		}
		refusal = idem.AfterCommit(ctx, func(context.Context) { t.Error("the refused callback ran") })
		return tx.Commit()
	}, idem.On(op)))

	wantError(t, refusal, idem.ErrConfig)
	if len(notices) != 1 || notices[0].Kind != idem.NoticeTransaction || notices[0].Info.Key != "order-7" || !errors.Is(notices[0].Err, refusal) {
		t.Errorf("got the notices %+v, want one NoticeTransaction for order-7 with the error %q", notices, refusal)
	}
}
