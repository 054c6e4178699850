package orms_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/stores/orms/ent"
	"github.com/idem-go/idem/integration/stores/orms/ent/wallet"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// newEntClient returns a generated client on a database that counts wallets as its effects.
func newEntClient(t *testing.T) (database, *ent.Client) {
	t.Helper()
	d := newDatabase(t)
	d.table = "wallets"
	d.standard.DB().MustExec("CREATE TABLE wallets (id serial PRIMARY KEY, tenant text NOT NULL, cents bigint NOT NULL)")
	db := entsql.OpenDB(dialect.Postgres, d.standard.DB().DB)
	return d, ent.NewClient(ent.Driver(entOn(db)))
}

// joining returns a function that runs fn in a transaction that the application begins.
func joining(store *idemsql.Store) func(context.Context, work) error {
	return func(ctx context.Context, fn work) error {
		tx := store.DB().MustBeginTx(ctx, nil)
		if err := fn(store.Join(ctx, tx)); err != nil {
			return errors.Join(err, tx.Rollback())
		}
		return tx.Commit()
	}
}

func TestEntWritesInTheTransaction(t *testing.T) {
	t.Parallel()
	const insert = "INSERT INTO wallets (tenant, cents) VALUES ('north', 1)"
	create := func(ctx context.Context, client *ent.Client) error {
		created, err := client.Wallet.Create().SetTenant("north").SetCents(1).Save(ctx)
		if err != nil {
			return err
		}
		return created.Update().AddCents(1).Exec(ctx) // begins and commits a transaction
	}
	exec := func(ctx context.Context, client *ent.Client) error {
		return testenv.ErrorOf(client.ExecContext(ctx, insert))
	}
	query := func(ctx context.Context, client *ent.Client) error {
		rows, err := client.QueryContext(ctx, insert)
		if err != nil {
			return err
		}
		return errors.Join(rows.Close(), rows.Err())
	}
	inEntTx := func(write func(context.Context, *ent.Client) error) func(context.Context, *ent.Client) error {
		return func(ctx context.Context, client *ent.Client) error {
			tx, err := client.BeginTx(ctx, &sql.TxOptions{})
			if err != nil {
				return err
			}
			return errors.Join(write(t.Context(), tx.Client()), tx.Commit()) // ent's transaction needs no context
		}
	}

	for name, write := range map[string]func(context.Context, *ent.Client) error{
		"builders": create, "ExecContext": exec, "QueryContext": query,
		"builders in a transaction": inEntTx(create), "ExecContext in a transaction": inEntTx(exec),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d, client := newEntClient(t)
			d.check(t, d.standard, func(ctx context.Context) error { return write(ctx, client) }, joining(d.standard))
		})
	}
}

type tenantKey struct{}

func TestEntKeepsItsHooksAndInterceptors(t *testing.T) {
	t.Parallel()
	d, client := newEntClient(t)
	client.Wallet.Use(func(next ent.Mutator) ent.Mutator {
		return ent.MutateFunc(func(ctx context.Context, m ent.Mutation) (ent.Value, error) {
			m.(*ent.WalletMutation).SetTenant(ctx.Value(tenantKey{}).(string))
			return next.Mutate(ctx, m)
		})
	})
	client.Wallet.Intercept(ent.TraverseFunc(func(ctx context.Context, q ent.Query) error {
		q.(*ent.WalletQuery).Where(wallet.Tenant(ctx.Value(tenantKey{}).(string)))
		return nil
	}))
	wallets := stores.Operation(t, "wallets", d.standard, idem.ExactlyOnce)

	for _, tenant := range []string{"north", "south"} {
		ctx := context.WithValue(t.Context(), tenantKey{}, tenant)
		visible, err := idem.Execute(ctx, tenant, func(ctx context.Context) ([]string, error) {
			if err := client.Wallet.Create().SetCents(100).Exec(ctx); err != nil {
				return nil, err
			}
			return client.Wallet.Query().Select(wallet.FieldTenant).Strings(ctx)
		}, idem.On(wallets))
		if err != nil || len(visible) != 1 || visible[0] != tenant {
			t.Errorf("%s saw the wallets of %q and got %v, want only its own", tenant, visible, err)
		}
	}
}

func TestEntSetsSessionVariablesInTheTransaction(t *testing.T) {
	t.Parallel()
	d, client := newEntClient(t)
	d.standard.DB().MustExec("ALTER TABLE wallets ADD CHECK (tenant = current_setting('app.tenant'))")
	d.check(t, d.standard, func(ctx context.Context) error {
		return client.Wallet.Create().SetTenant("north").SetCents(1).Exec(entsql.WithVar(ctx, "app.tenant", "north"))
	}, joining(d.standard))
}

func TestEntRefusesAnIsolationLevelThatItWouldIgnore(t *testing.T) {
	t.Parallel()
	d, client := newEntClient(t)
	begin := func(ctx context.Context) error {
		tx, err := client.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelSerializable})
		if err != nil {
			return err
		}
		return tx.Rollback()
	}

	testenv.Must(t, begin(t.Context()))
	if err := idem.Do(t.Context(), "key", begin, idem.On(stores.Operation(t, "wallets", d.standard, idem.ExactlyOnce))); err == nil {
		t.Error("BeginTx accepted an isolation level inside idem's transaction")
	}
}

func TestEntOverdrawsNoAccount(t *testing.T) {
	t.Parallel()
	d, client := newEntClient(t)
	wantNoOverdraft(t, d.standard, joining(d.standard), func() withdrawFunc {
		wallets := client.Wallet.MapCreateBulk(make([]int, accounts), func(c *ent.WalletCreate, _ int) {
			c.SetTenant("north").SetCents(100)
		}).SaveX(t.Context())

		return func(ctx context.Context, w withdrawal) error {
			w.begun()
			locked, err := client.Wallet.Query().Where(wallet.ID(wallets[w.account].ID)).ForUpdate().Only(ctx)
			if err != nil {
				return err
			}
			if locked.Cents < 100 {
				return errNoFunds
			}
			return locked.Update().SetCents(locked.Cents - 100).Exec(ctx)
		}
	})
}
