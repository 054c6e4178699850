package idempgx_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

type (
	spanKey struct{}
	pathKey struct{}
)

// spans looks for a parent span, as tracers do.
type spans struct{}

func (spans) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	ctx.Value(spanKey{})
	return ctx
}

func (spans) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// schemaWith returns a new schema that has the tables of stores.
func schemaWith(t *testing.T, tables ...string) (name string, pool *pgxpool.Pool) {
	t.Helper()
	name = testenv.UniqueName()
	pool = newPool(t, testenv.Backend(t, testenv.Postgres)+"&pool_max_conns=1&search_path="+name)
	exec(t, pool, "CREATE SCHEMA "+name)
	t.Cleanup(func() { exec(t, pool, "DROP SCHEMA "+name+" CASCADE") })
	for _, table := range tables {
		openStore(t, pool, idemsql.WithTable(table))
	}
	return name, pool
}

func TestLaterWritesWhereThePathLedWhenTheKeyWasClaimed(t *testing.T) {
	t.Parallel()
	const records, events = idemsql.DefaultTable, "events"
	for _, c := range []struct {
		name          string
		outbox        string   // the table of the calls of Later
		tenantHas     []string // the other schemas have both tables
		hook          bool     // the pool puts the tenant's schema before the home
		join, passive bool
		want          string
	}{
		{name: "one table", outbox: records, want: "home"},
		{name: "two tables", outbox: events, want: "home"},
		{name: "tenant", outbox: records, hook: true, tenantHas: []string{records}, want: "tenant"},
		{name: "tenant with two tables", outbox: events, hook: true, tenantHas: []string{records, events}, want: "tenant"},
		{name: "tenant with a shared outbox", outbox: events, hook: true, tenantHas: []string{records}, want: "home"},
		{name: "tenant with only an outbox", outbox: events, hook: true, tenantHas: []string{events}, want: "tenant"},
		{name: "Join with passive hooks", outbox: records, join: true, passive: true, want: "home"},
	} {
		for _, tracer := range []pgx.QueryTracer{nil, spans{}} {
			t.Run(fmt.Sprint(c.name, ", traced ", tracer != nil), func(t *testing.T) {
				t.Parallel()
				home, homePool := schemaWith(t, records, events)
				tenant, _ := schemaWith(t, c.tenantHas...)
				other, _ := schemaWith(t, records, events)

				config := homePool.Config()
				config.MaxConns = 2
				config.ConnConfig.Tracer = tracer
				if c.hook {
					config.BeforeAcquire = func(ctx context.Context, conn *pgx.Conn) bool { //nolint:staticcheck,nolintlint // old versions have no other
						prefix, _ := ctx.Value(pathKey{}).(string)
						_, err := conn.Exec(ctx, "SET search_path = "+prefix+home)
						return err == nil
					}
				}
				pool, err := pgxpool.NewWithConfig(t.Context(), config)
				testenv.Must(t, err)
				t.Cleanup(pool.Close)
				var opts []idemsql.Option
				if c.passive {
					opts = append(opts, idemsql.WithPassiveHooks())
				}
				store := openStore(t, pool, opts...)
				orders, err := idem.New("orders", store, idem.ExactlyOnce)
				testenv.Must(t, err)
				outbox, err := idem.New("events", openStore(t, pool, append(opts, idemsql.WithTable(c.outbox))...), idem.AtLeastOnce)
				testenv.Must(t, err)
				announce, err := idem.Later(outbox, "announce", idem.KeyOf(func(id string) string { return id }),
					func(context.Context, string) error { return nil })
				testenv.Must(t, err)

				found := map[string]bool{}
				order := func(ctx context.Context, tx pgx.Tx) error {
					if _, err := tx.Exec(ctx, "SET LOCAL search_path = "+other); err != nil {
						return err
					}
					err := announce(ctx, "order-7")
					for name, schema := range map[string]string{"home": home, "tenant": tenant, "other": other} {
						var exists, has bool
						table := schema + "." + c.outbox
						err = errors.Join(err, tx.QueryRow(ctx, "SELECT to_regclass($1) IS NOT NULL", table).Scan(&exists))
						if exists {
							err = errors.Join(err, tx.QueryRow(ctx, "SELECT EXISTS (SELECT FROM "+table+" WHERE id = 'order-7')").Scan(&has))
						}
						if has {
							found[name] = true
						}
					}
					return errors.Join(err, errLooked)
				}

				ctx := context.WithValue(t.Context(), pathKey{}, tenant+", ")
				if c.join {
					err = pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return order(store.Join(ctx, tx), tx) })
				} else {
					_, err = idem.Execute(ctx, "key", idempgx.InTx(func(ctx context.Context, tx pgx.Tx) (bool, error) {
						return true, order(ctx, tx)
					}), idem.On(orders))
				}
				if err == nil || err.Error() != errLooked.Error() || len(found) != 1 || !found[c.want] {
					t.Errorf("got the call in %v, and %v; want it in the %s schema", found, err, c.want)
				}
			})
		}
	}
}

// errLooked rolls a transaction back.
var errLooked = errors.New("the test has looked")
