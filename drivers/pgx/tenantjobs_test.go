package idempgx_test

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// acquireSpans also looks for a span whenever a connection is borrowed, as otelpgx does.
type acquireSpans struct{ spans }

func (acquireSpans) TraceAcquireStart(ctx context.Context, _ *pgxpool.Pool, _ pgxpool.TraceAcquireStartData) context.Context {
	ctx.Value(spanKey{})
	return ctx
}

func (acquireSpans) TraceAcquireEnd(context.Context, *pgxpool.Pool, pgxpool.TraceAcquireEndData) {}

// tenantLogger panics in any query without a tenant.
type tenantLogger struct{ spans }

func (tenantLogger) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	_ = ctx.Value(pathKey{}).(string)
	return ctx
}

func saving(key any) idem.OperationOption {
	return idem.WithResumeValues(
		func(ctx context.Context) map[string]string {
			return map[string]string{"value": ctx.Value(key).(string)}
		},
		func(ctx context.Context, saved map[string]string) (context.Context, error) {
			return context.WithValue(ctx, key, saved["value"]), nil
		})
}

func TestNewJobStaysInItsTenantsTableAndWaitsForResumeOnlyIfItMust(t *testing.T) {
	t.Parallel()
	failingRestore := idem.WithResumeValues(
		func(context.Context) map[string]string { return map[string]string{"value": "tenant"} },
		func(ctx context.Context, _ map[string]string) (context.Context, error) {
			if ctx.Value(pathKey{}) == nil {
				return nil, errors.New("the directory of tenants is down")
			}
			return ctx, nil
		})

	type hook int
	const (
		noHook hook = iota
		hasDefault
		panics
	)
	for name, c := range map[string]struct {
		hook         hook
		tracer       pgx.QueryTracer
		option       idem.OperationOption
		startsAtOnce bool
	}{
		"a default tenant":                  {hook: hasDefault},
		"a default tenant, the span saved":  {hook: hasDefault, option: saving(spanKey{})},
		"a required tenant":                 {hook: panics},
		"a required tenant, the span saved": {hook: panics, tracer: acquireSpans{}, option: saving(spanKey{})},
		"a required tenant, restore fails":  {hook: panics, option: failingRestore},
		"a tracer that requires a tenant":   {hook: hasDefault, tracer: tenantLogger{}},
		"a required tenant that is saved":   {hook: panics, tracer: acquireSpans{}, option: saving(pathKey{}), startsAtOnce: true},
		"only a tracer of queries":          {tracer: spans{}, startsAtOnce: true},
		"only a tracer of the pool":         {tracer: acquireSpans{}, startsAtOnce: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			home, homePool := schemaWith(t, idemsql.DefaultTable)
			tenant, tenantPool := schemaWith(t, idemsql.DefaultTable)
			config := tenantPool.Config()
			config.ConnConfig.Tracer = c.tracer
			startup := t.Context()
			if c.hook == panics || c.tracer == (tenantLogger{}) {
				startup = context.WithValue(startup, pathKey{}, home)
			}
			if c.hook != noHook {
				config.BeforeAcquire = func(ctx context.Context, conn *pgx.Conn) bool { //nolint:staticcheck,nolintlint // old versions have no other
					schema, ok := ctx.Value(pathKey{}).(string)
					if !ok && c.hook == panics {
						panic("the context has no tenant")
					} else if !ok {
						schema = home
					}
					return conn.PgConn().Exec(ctx, "SET search_path = "+schema).Close() == nil
				}
			}
			pool, err := pgxpool.NewWithConfig(startup, config)
			testenv.Must(t, err)
			t.Cleanup(pool.Close) // hangs if the pool's only connection was lost
			store, err := idempgx.Open(startup, pool)
			testenv.Must(t, err)
			t.Cleanup(func() { _ = store.Close() })

			opts := []idem.OperationOption{idem.WithLogger(new(testenv.Log).Logger())}
			if c.option != nil {
				opts = append(opts, c.option)
			}
			op, err := idem.New("events", store, idem.AtLeastOnce, opts...)
			testenv.Must(t, err)
			var runs []any
			announce, err := idem.Later(op, "announce", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) error {
				runs = append(runs, ctx.Value(pathKey{}))
				return nil
			})
			testenv.Must(t, err)

			ofTenant := context.WithValue(t.Context(), pathKey{}, tenant)
			testenv.Must(t, errors.Join(announce(context.WithValue(ofTenant, spanKey{}, "span"), "order-7"), op.Drain(t.Context())))
			if started := len(runs) > 0; started != c.startsAtOnce {
				t.Errorf("started without Resume: got %v, want %v", started, c.startsAtOnce)
			}
			testenv.Must(t, op.ResumeOnce(ofTenant))
			if len(runs) != 1 || c.hook != noHook && !slices.Contains(runs, any(tenant)) {
				t.Errorf("the job ran for %q, want one run for %q", runs, tenant)
			}
			var strays int
			testenv.Must(t, homePool.QueryRow(t.Context(), "SELECT count(*) FROM "+idemsql.DefaultTable).Scan(&strays))
			if strays != 0 {
				t.Errorf("the other tenant's table has %d rows, want none", strays)
			}
		})
	}
}

// Open and Resume reuse a connection, so this tracer sees the pool open one only for a request.
func TestTracerOfNewConnectionsDoesNotMakeJobsWaitForResume(t *testing.T) {
	t.Parallel()
	_, plain := schemaWith(t, idemsql.DefaultTable)
	config := plain.Config()
	config.ConnConfig.Tracer = spans{}
	config.BeforeConnect = func(ctx context.Context, _ *pgx.ConnConfig) error {
		ctx.Value(spanKey{})
		return nil
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	testenv.Must(t, pool.Ping(t.Context()))
	op, err := idem.New("events", openStore(t, pool), idem.AtLeastOnce)
	testenv.Must(t, err)
	runs := 0
	announce, err := idem.Later(op, "announce", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		runs++
		return nil
	})
	testenv.Must(t, err)
	testenv.Must(t, errors.Join(announce(t.Context(), "order-6"), op.Drain(t.Context()), op.ResumeOnce(t.Context())))

	pool.Reset()
	testenv.Must(t, errors.Join(announce(context.WithValue(t.Context(), spanKey{}, "span"), "order-7"), op.Drain(t.Context())))
	if runs != 2 {
		t.Errorf("%d jobs ran, want both", runs)
	}
}

func TestFailedJobKeepsItsLastErrorInItsTenantsTable(t *testing.T) {
	t.Parallel()
	home, homePool := schemaWith(t, idemsql.DefaultTable)
	tenant, tenantPool := schemaWith(t, idemsql.DefaultTable)
	config := homePool.Config()
	config.BeforeAcquire = func(ctx context.Context, conn *pgx.Conn) bool { //nolint:staticcheck,nolintlint // old versions have no other
		schema, _ := ctx.Value(pathKey{}).(string)
		return testenv.ErrorOf(conn.Exec(ctx, "SET search_path = "+cmp.Or(schema, home))) == nil
	}
	pool, err := pgxpool.NewWithConfig(t.Context(), config)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	op, err := idem.New("events", openStore(t, pool), idem.AtLeastOnce, saving(pathKey{}), idem.WithLogger(new(testenv.Log).Logger()))
	testenv.Must(t, err)
	announce, err := idem.Later(op, "announce", idem.KeyOf(strings.Clone), func(context.Context, string) error { return errors.New("down") })
	testenv.Must(t, err)

	testenv.Must(t, errors.Join(announce(context.WithValue(t.Context(), pathKey{}, tenant), "order-7"), op.Drain(t.Context())))
	var rows int
	testenv.Must(t, tenantPool.QueryRow(t.Context(), "SELECT count(*) FROM "+idemsql.DefaultTable).Scan(&rows))
	if rows != 2 {
		t.Errorf("the tenant's table has %d rows, want the job and its last error", rows)
	}
}
