package wrap_test

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/operations"
)

type tenantKey struct{}

// hookedStore has a hook that reads the tenant from each request's context, and chooses a table.
type hookedStore struct {
	*spy.Driver // the table for requests without a tenant
	traits.Holder

	ofTenant    *spy.Driver
	needsTenant bool
	panics      atomic.Int64
}

func (s *hookedStore) table(ctx context.Context) *spy.Driver {
	if traits.Of(s).TenantRouting.Observe(ctx).Value(tenantKey{}) != nil {
		return s.ofTenant
	}
	if s.needsTenant {
		s.panics.Add(1)
		panic("no tenant")
	}
	return s.Driver
}

func (s *hookedStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return s.table(ctx).Claim(ctx, p)
}

func (s *hookedStore) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return s.table(ctx).Release(ctx, p)
}

func (s *hookedStore) Inspect(ctx context.Context, p driver.InspectParams) (driver.InspectResult, error) {
	return s.table(ctx).Inspect(ctx, p)
}

func (s *hookedStore) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return s.table(ctx).Complete(ctx, p)
}

func (s *hookedStore) Unfinished(ctx context.Context, p driver.UnfinishedParams) (driver.UnfinishedResult, error) {
	return s.table(ctx).Unfinished(ctx, p)
}

func (s *hookedStore) Postpone(ctx context.Context, p driver.PostponeParams) (driver.PostponeResult, error) {
	return s.table(ctx).Postpone(ctx, p)
}

func asTenant(ctx context.Context) context.Context {
	return context.WithValue(ctx, tenantKey{}, "north")
}

func TestNewJobWaitsForItsTenantsResumeUnlessItsContextLeadsToItsTable(t *testing.T) {
	t.Parallel()
	restoresTenant := idem.WithResumeValues(
		func(context.Context) map[string]string { return map[string]string{"tenant": "north"} },
		func(ctx context.Context, _ map[string]string) (context.Context, error) { return asTenant(ctx), nil })
	for name, row := range map[string]struct {
		onlyTraces, needsTenant bool
		opts                    []idem.OperationOption
		started, panics         int64
	}{
		"a hook that only traces":       {onlyTraces: true, started: 2},
		"a table for each tenant":       {},
		"a hook that requires a tenant": {needsTenant: true, panics: 1},
		"a restored tenant":             {needsTenant: true, opts: []idem.OperationOption{restoresTenant}, started: 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				log := new(traits.Log)
				hooks := traits.NewHolder(traits.Traits{TenantRouting: traits.NewTenantRouting("", "driver", log), Log: log, LimitsRequests: true})
				store := &hookedStore{Driver: spy.New(t), Holder: hooks, ofTenant: spy.New(t), needsTenant: row.needsTenant}
				if row.onlyTraces {
					store.ofTenant = store.Driver
				}
				observer, failures := operations.CollectingTexts(idem.NoticeRepeatedFailure)
				op := operationOn(t, store, idem.AtLeastOnce, append(row.opts, observer)...)
				var runs atomic.Int64
				send, err := idem.Later(op, "send", idem.KeyOf(strings.Clone), func(context.Context, string) error {
					runs.Add(1)
					return nil
				})
				testenv.Must(t, err)

				for _, id := range []string{"receipt-1", "receipt-2"} {
					testenv.Must(t, send(asTenant(t.Context()), id))
					testenv.Must(t, op.Drain(t.Context()))
				}
				if runs.Load() != row.started || store.panics.Load() != row.panics || len(*failures) > 0 {
					t.Errorf("got %d runs, %d panics, and the failures %q, want %d, %d, and none", runs.Load(), store.panics.Load(), *failures, row.started, row.panics)
				}
				if claims := store.Claims.Load(); !row.onlyTraces && claims > 0 {
					t.Errorf("got %d claims in another table, want none", claims)
				}

				time.Sleep(time.Hour)
				testenv.Must(t, op.ResumeOnce(asTenant(t.Context())))
				if runs.Load() != 2 {
					t.Errorf("after the tenant's Resume, got %d runs, want 2", runs.Load())
				}
			})
		})
	}
}
