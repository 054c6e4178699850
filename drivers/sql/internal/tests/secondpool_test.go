package tests_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jmoiron/sqlx"
	"github.com/jmoiron/sqlx/reflectx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// payAndMail runs as many ExactlyOnce functions as the pool has connections. Each makes an
// AtLeastOnce call while it holds its connection.
func payAndMail(t *testing.T, s server, opts ...idemsql.Option) []error {
	t.Helper()
	const connections = 4
	b := s.open(t, opts...)
	b.db.SetMaxOpenConns(connections)
	pay := stores.Operation(t, "payments", b.Store, idem.ExactlyOnce)
	mail := stores.Operation(t, "mails", b.Store, idem.AtLeastOnce)
	ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second) // only ends if a call hangs
	defer cancel()
	var entered, wg sync.WaitGroup
	entered.Add(connections)
	errs := make([]error, connections)
	for i := range errs {
		wg.Go(func() {
			key := fmt.Sprint("pay", i)
			errs[i] = idem.Do(ctx, key, func(ctx context.Context) error {
				entered.Done()
				entered.Wait()
				return errors.Join(b.write(key)(ctx), idem.Do(ctx, key, func(context.Context) error { return nil }, idem.On(mail)))
			}, idem.On(pay))
		})
	}
	wg.Wait()
	for i, err := range errs {
		if n := b.count(fmt.Sprint("pay", i)); err == nil && n != 1 || err != nil && n != 0 {
			t.Errorf("%d effects, but the call returned %v", n, err)
		}
	}
	return errs
}

func TestCallsInsideTransactionsFailIfThePoolIsTooSmall(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		failed := 0
		for _, err := range payAndMail(t, s) {
			if errors.Is(err, context.DeadlineExceeded) {
				t.Error("a call hangs:", err)
			}
			if errors.Is(err, idem.ErrStore) {
				failed++
			}
		}
		if failed == 0 {
			t.Error("no call returned an error, although the pool is too small")
		}
	})
}

func TestCallsInsideTransactionsSucceedWithASecondPool(t *testing.T) {
	t.Parallel()
	onServers(t, func(t *testing.T, s server) {
		t.Helper()
		second := sqlx.MustOpen(s.driver, testenv.Backend(t, s.backend))
		t.Cleanup(func() { _ = second.Close() })
		second.SetMaxOpenConns(1)
		for _, err := range payAndMail(t, s, idemsql.WithSecondPool(second)) {
			testenv.Must(t, err)
		}
	})
}

// A nested call that can't join its caller's transaction runs on the second pool, where its queries
// must work as usual.
func TestSecondPoolHasThePlaceholdersAndFieldMappingOfTheMainPool(t *testing.T) {
	t.Parallel()
	s := servers["postgres"]
	b := s.open(t)
	b.db.Mapper = reflectx.NewMapper("json")
	second := s.pool(t, b.path).DB // a *sql.DB has neither setting
	t.Cleanup(func() { _ = second.Close() })
	store, err := idemsql.New(t.Context(), b.db, idemsql.WithTable(b.table), idemsql.WithSecondPool(second))
	testenv.Must(t, err)

	type effect struct {
		Name string `json:"effect"`
	}
	credit := func(ctx context.Context) error {
		if got := second.Stats().InUse; got != 1 {
			t.Errorf("the second pool has %d connections in use, want 1", got)
		}
		tx, _ := idemsql.Tx(ctx)
		return testenv.ErrorOf(tx.NamedExecContext(ctx, "INSERT INTO "+b.table+"_effects (id) VALUES (:effect)", effect{Name: "credit"}))
	}
	credits := stores.Operation(t, "credits", store, idem.ExactlyOnce)
	debitsElsewhere := stores.Operation(t, "debits", setup(t).Store, idem.ExactlyOnce)
	testenv.Must(t, idem.Do(t.Context(), "debit", func(ctx context.Context) error {
		return idem.Do(ctx, "credit", credit, idem.On(credits))
	}, idem.On(debitsElsewhere)))

	if got := b.count("credit"); got != 1 {
		t.Errorf("got %d credits, want 1", got)
	}
}
