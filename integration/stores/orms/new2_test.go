package orms_test

import (
	"context"
	"net/url"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/tracelog"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/internal/testenv"
)

// This test can't be in package idempgx, which supports versions of pgx without New2.
func TestNew2PoolReplacesAHungConnectionAndKeepsItsQueryMode(t *testing.T) {
	t.Parallel()
	schema := newDatabase(t).pool.Config().ConnConfig.RuntimeParams["search_path"]
	address, err := url.Parse(testenv.Backend(t, testenv.Postgres) +
		"&pool_max_conns=1&default_query_exec_mode=simple_protocol&options=-csearch_path%3D" + schema)
	testenv.Must(t, err)
	proxy, err := faults.NewProxy(address.Host)
	testenv.Must(t, err)
	defer proxy.Close()
	address.Host = proxy.Addr()

	rejectBatches := func(_ context.Context, _ tracelog.LogLevel, message string, _ map[string]any) {
		if strings.HasPrefix(message, "Batch") {
			t.Error("got a batch, want none under the simple protocol")
		}
	}
	var options pgxpool.Options
	options.Connection.Tracer = &tracelog.TraceLog{Logger: tracelog.LoggerFunc(rejectBatches), LogLevel: tracelog.LogLevelInfo}
	pool, err := pgxpool.New2(t.Context(), address.String(), options)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	store, err := idempgx.Open(t.Context(), pool)
	testenv.Must(t, err)
	defer store.Close()
	op, err := idem.New("notes", store, idem.ExactlyOnce)
	testenv.Must(t, err)

	proxy.Silence(faults.ToServer, faults.ToClient)
	_, err = idem.Execute(t.Context(), "k", idempgx.InTx(func(context.Context, pgx.Tx) (int, error) { return 1, nil }), idem.On(op))
	testenv.Must(t, err)
}
