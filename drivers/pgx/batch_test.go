package idempgx_test

import (
	"context"
	"strconv"
	"sync"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/internal/testenv"
)

func TestAHookOfThePoolSeesTheContextOfEachCall(t *testing.T) {
	t.Parallel()
	type tenant struct{}
	ctx := context.WithValue(t.Context(), tenant{}, "acme")
	config := newShop(t).pool.Config()
	config.BeforeAcquire = func(ctx context.Context, _ *pgx.Conn) bool { //nolint:staticcheck,nolintlint // old versions have no other
		if got := ctx.Value(tenant{}); got != "acme" {
			t.Errorf("got the tenant %v, want acme", got)
		}
		return true
	}
	pool, err := pgxpool.NewWithConfig(ctx, config)
	testenv.Must(t, err)
	defer pool.Close()
	store, err := idempgx.New(ctx, pool)
	testenv.Must(t, err)
	defer func() { _ = store.Close() }()
	op, err := idem.NewOperation("payments", store, idem.AtLeastOnce)
	testenv.Must(t, err)

	var all sync.WaitGroup
	for i := range 64 {
		all.Go(func() {
			if err := idem.Do(ctx, strconv.Itoa(i), func(context.Context) error { return nil }, idem.On(op)); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}
