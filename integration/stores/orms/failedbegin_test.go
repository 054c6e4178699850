package orms_test

import (
	"context"
	"testing"

	"gorm.io/driver/postgres"
	"gorm.io/gorm"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

func TestEnlistAfterGORMsBeginFailedReturnsATransientError(t *testing.T) {
	t.Parallel()
	for name, config := range map[string]*gorm.Config{"default": {}, "PrepareStmt": {PrepareStmt: true}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			opened, pool := allstores.SQL(t, testenv.Postgres)
			store := opened.(*idemsql.Store)
			db, err := gorm.Open(postgres.New(postgres.Config{Conn: pool.DB}), config)
			testenv.Must(t, err)
			payments, err := idem.New("payments", store, idem.AtLeastOnce, idem.WithOwnTransaction())
			testenv.Must(t, err)

			// GORM saves Begin's error for the next statement, so this function doesn't check it.
			pay := func(beginCtx context.Context) error {
				return idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
					tx := db.WithContext(beginCtx).Begin()
					defer tx.Rollback()
					if _, err := store.Enlist(ctx, tx.Statement.ConnPool.(gorm.Tx)); err != nil {
						return err
					}
					return tx.Commit().Error
				}, idem.On(payments))
			}

			canceled, cancel := context.WithCancel(t.Context())
			cancel()
			if err := pay(canceled); err == nil || payments.Classify(err) != idem.KindInfrastructure {
				t.Errorf("got %v, want a transient error", err)
			}
			testenv.Must(t, pay(t.Context()))
		})
	}
}
