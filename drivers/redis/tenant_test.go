package idemredis_test

import (
	"context"
	"sync"
	"testing"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

type databaseKey struct{}

// byContext sends each command to the database whose number the context has.
type byContext struct {
	rueidis.Client

	databases []rueidis.Client
}

func (c byContext) Do(ctx context.Context, command rueidis.Completed) rueidis.RedisResult {
	n, _ := ctx.Value(databaseKey{}).(int)
	return c.databases[n].Do(ctx, command)
}

func openByContext(t *testing.T) byContext {
	t.Helper()
	var c byContext
	for n := range 2 {
		options := rueidis.MustParseURL(testenv.Backend(t, testenv.Redis))
		options.SelectDB = n
		client, err := rueidis.NewClient(options)
		testenv.Must(t, err)
		t.Cleanup(client.Close)
		c.databases = append(c.databases, client)
	}
	c.Client = c.databases[0]
	return c
}

func loggedOperation(t *testing.T, client rueidis.Client, opts ...idemredis.Option) (*idem.Operation, *testenv.Log) {
	t.Helper()
	store, err := idemredis.New(client, append(opts, idemredis.WithPrefix(testenv.UniqueName()+":"))...)
	testenv.Must(t, err)
	log := new(testenv.Log)
	op, err := idem.New("payments", store, idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	testenv.Must(t, err)
	return op, log
}

func TestTenantsOfAWrappedClientShareNoAnswer(t *testing.T) {
	t.Parallel()
	op, _ := loggedOperation(t, openByContext(t))

	var pay func(ctx context.Context, tenant int)
	pay = func(ctx context.Context, tenant int) {
		got, err := idem.Execute(context.WithValue(ctx, databaseKey{}, tenant), "order-7", func(context.Context) (int, error) {
			if tenant == 0 { // the other tenant calls while this function runs
				var other sync.WaitGroup
				other.Go(func() { pay(t.Context(), 1) })
				other.Wait()
			}
			return tenant, nil
		}, idem.On(op))
		if err != nil || got != tenant {
			t.Errorf("tenant %d got %d, %v; want its own receipt", tenant, got, err)
		}
	}
	pay(t.Context(), 0)
}

func TestEndOfSharingIsLoggedOnceWithItsRemedy(t *testing.T) {
	t.Parallel()
	wrapped := openByContext(t)
	for name, c := range map[string]struct {
		client rueidis.Client
		opts   []idemredis.Option
		lines  int
	}{
		"bare client":   {wrapped.Client, nil, 0},
		"hook":          {wrapped, nil, 1},
		"passive hooks": {wrapped, []idemredis.Option{idemredis.WithPassiveHooks()}, 0},
	} {
		op, log := loggedOperation(t, c.client, c.opts...)
		for _, key := range []string{"a", "b", "c"} {
			testenv.Must(t, idem.Do(t.Context(), key, func(context.Context) error { return nil }, idem.On(op)))
		}
		if got := log.Lines("idemredis.WithPassiveHooks", "databaseKey"); len(got) != c.lines || len(log.Lines()) != c.lines {
			t.Errorf("%s: got %q, want %d lines that name the option and the hook's key", name, log.Lines(), c.lines)
		}
	}
}
