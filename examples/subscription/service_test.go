package main

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
)

func TestSubscriptionSurvivesEveryFault(t *testing.T) {
	t.Parallel()
	var db *sql.DB
	emptyStore := idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		db = newDatabase(tb)
		return must(idemsql.Open(tb.Context(), db))
	})
	rowForEachCharge := idemtest.WithCheck(func(end idemtest.End) error {
		var rows int
		err := db.QueryRowContext(t.Context(), "SELECT count(*) FROM subscriptions").Scan(&rows)
		awaitsOperator := end.Unknown && rows == 0 // the retry arrived after the rerun window
		if err == nil && rows != end.Effects["charge"] && !awaitsOperator {
			return fmt.Errorf("got %d subscriptions, want %d", rows, end.Effects["charge"])
		}
		return err
	})

	// This can catch changes that would break requests in flight. Run the test with IDEMTEST_SAVE=1
	// and -v to save the first version.
	earlierVersions := idemtest.WithEarlierVersions("testdata/subscribe")

	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		s := must(newService(p.Store(), simulatedProviders(p)))
		p.Resume(s.orders)
		p.Resume(s.jobs)

		body := strings.NewReader(`{"email":"ann@example.com","card":"visa"}`)
		request := httptest.NewRequest(http.MethodPost, "/subscriptions", body)
		request.Header.Set("X-Customer", "ann")
		request.Header.Set("Idempotency-Key", "order-7")
		return idemtest.HTTP(http.HandlerFunc(s.postSubscription), request)
	}, emptyStore, rowForEachCharge, idemtest.WithLateRetry(72*time.Hour), earlierVersions,
		idemtest.WithFailureStatus(http.StatusPaymentRequired, http.StatusInternalServerError))
}

func simulatedProviders(p *idemtest.Process) providers {
	charges := p.Effect("charge", idemtest.KeyedFor(24*time.Hour))    // how long the provider remembers a key
	mails := p.Effect("mail", idemtest.After(), idemtest.MayRepeat()) // must follow the commit
	return providers{
		charge: func(ctx context.Context, key, _ string, _ int64) (string, error) {
			return charges.Do(ctx, key)
		},
		find: func(_ context.Context, key string) (string, bool, error) {
			id := charges.Find(key)
			return id, id != "", nil
		},
		mail: func(ctx context.Context, _, _ string) error {
			_, err := mails.Do(ctx, "")
			return err
		},
	}
}

func newDatabase(tb testing.TB) *sql.DB {
	tb.Helper()
	db := must(sql.Open("sqlite", idemsql.SQLiteDSN(filepath.Join(tb.TempDir(), "test.db"))))
	tb.Cleanup(func() { _ = db.Close() })
	must(db.ExecContext(tb.Context(), schema))
	return db
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
