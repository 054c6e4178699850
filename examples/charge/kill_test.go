package main

// This test checks the example itself, so leave it out of your copy.

import (
	"context"
	"database/sql"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/protocol/resume"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
)

const (
	killedServer testenv.Child[string] = "IDEM_TEST_CHARGE_SERVER" // its task is the database's URL

	ordersInFlight = 100

	// The provider's charges have a table, so that they outlive the server. A trigger counts the saves.
	killSchema = schema + `
		INSERT INTO orders SELECT i, 'ann', i FROM generate_series(1, 100) i;
		CREATE TABLE charges (key TEXT PRIMARY KEY, id TEXT);
		CREATE TABLE saves (id TEXT);
		CREATE FUNCTION count_save() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN INSERT INTO saves VALUES (NEW.id); RETURN NEW; END';
		CREATE TRIGGER saved AFTER UPDATE ON orders FOR EACH ROW EXECUTE FUNCTION count_save();`
)

// chargeOnly is a provider whose search is always down.
type chargeOnly func(ctx context.Context, key string, order Order) (Receipt, error)

func (f chargeOnly) Charge(ctx context.Context, key string, order Order) (Receipt, error) {
	return f(ctx, key, order)
}

func (chargeOnly) Find(context.Context, string) (Receipt, bool, error) {
	return Receipt{}, false, errNoReply
}

func chargeInTable(ctx context.Context, db *sql.DB, key string, order Order) (Receipt, error) {
	_, err := db.ExecContext(ctx, "INSERT INTO charges VALUES ($1, $2) ON CONFLICT DO NOTHING", key, order.ID)
	return Receipt{ID: key}, err
}

// serveUntilKilled begins every payment, and dies once the provider charged half of them and is about
// to charge the rest.
func serveUntilKilled(url string) error {
	ctx := context.Background()
	db := must(sql.Open("pgx", url))
	db.SetMaxOpenConns(10)
	db.SetMaxIdleConns(10)

	var arriving sync.WaitGroup
	arriving.Add(ordersInFlight)
	s := &shop{db: db, client: chargeOnly(func(ctx context.Context, key string, order Order) (Receipt, error) {
		if order.Cents%2 == 0 {
			must(chargeInTable(context.WithoutCancel(ctx), db, key, order))
		}
		arriving.Done()
		select {}
	})}
	withShortLease := must(idem.New("payments", must(idemsql.Open(ctx, db)), idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever), idem.WithLeaseTTL(3*time.Second)))
	pay := must(idem.Wrap(withShortLease, "charge", idem.KeyOf(func(o Order) string { return o.ID }), s.charge,
		idem.UntilDone(), idem.WithInputFingerprint("Customer", "Cents")))

	for i := range ordersInFlight {
		go func() {
			for { // a stall can cost a lease before the provider is reached
				s.handle(pay)(httptest.NewRecorder(), newRequest(ctx, strconv.Itoa(i+1), "ann"))
				time.Sleep(100 * time.Millisecond)
			}
		}()
	}
	arriving.Wait()
	testenv.Die()
	return nil
}

func TestSecondServerFinishesEveryPaymentOfAKilledOne(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for leases to expire")
	db := crowd.Postgres(t, killSchema)
	var searchPath string
	testenv.Must(t, db.QueryRowContext(t.Context(), "SELECT current_schema()").Scan(&searchPath))

	<-killedServer.Start(t, testenv.Backend(t, testenv.Postgres)+"&search_path="+searchPath)
	crowd.WantNumber(t, db, "SELECT count(*) FROM charges", ordersInFlight/2)
	crowd.WantNumber(t, db, "SELECT count(*) FROM saves", 0)
	if t.Failed() {
		return
	}

	s := &shop{db: db, client: chargeOnly(func(ctx context.Context, key string, order Order) (Receipt, error) {
		return chargeInTable(ctx, db, key, order)
	})}
	testenv.Must(t, s.setUp(t.Context(), must(idemsql.Open(t.Context(), db))))
	for unpaid := ordersInFlight; unpaid > 0; time.Sleep(100 * time.Millisecond) {
		testenv.Must(t, s.payments.Resume(resume.OneRound(t.Context())))
		testenv.Must(t, db.QueryRowContext(t.Context(), "SELECT count(*) FROM orders WHERE paid IS NOT TRUE").Scan(&unpaid))
	}

	crowd.WantNumber(t, db, "SELECT count(*) FROM charges", ordersInFlight)
	crowd.WantNumber(t, db, "SELECT count(DISTINCT id) FROM charges", ordersInFlight)
	crowd.WantNumber(t, db, "SELECT count(*) FROM saves", ordersInFlight)
}
