package call_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/testenv"
)

// inside runs f in a wrapped function of the tenant.
func inside(t *testing.T, tenant string, f func(context.Context) error) {
	t.Helper()
	outer, err := idem.Wrap(memoryOperation(t, idem.AtLeastOnce), "handle", idem.KeyOf(func(key string) string { return key }),
		func(ctx context.Context, _ string) (bool, error) { return true, f(ctx) }, idem.WithScope(tenant))
	testenv.Must(t, err)
	_, err = outer(t.Context(), "request")
	testenv.Must(t, err)
}

func TestNestedCallInheritsTheTenantButNotTheName(t *testing.T) {
	t.Parallel()
	orders := memoryOperation(t, idem.AtLeastOnce)
	for _, tenant := range []string{"north", "south"} {
		inside(t, tenant, func(ctx context.Context) error {
			return idem.Do(ctx, "between", func(ctx context.Context) error {
				got, err := idem.Execute(ctx, "1001", func(context.Context) (string, error) { return tenant, nil }, idem.On(orders), idem.WithOuterScope())
				if got != tenant {
					t.Errorf("%s got the receipt of %s", tenant, got)
				}
				return err
			}, idem.On(orders), idem.WithOuterScope())
		})
		if _, found, err := orders.Inspect(t.Context(), "1001", idem.WithScope(tenant)); !found {
			t.Errorf("the order of %s is not in its scope: %v", tenant, err)
		}
	}
}

func TestNestedKeyThatTenantsShareIsRefusedAndReportedOnce(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		key  func(*idem.Attempt) string
		opts []idem.ExecuteOption
		want int
	}{
		"plain":          {key: func(*idem.Attempt) string { return "1001" }, want: 1},
		"inherited":      {key: func(*idem.Attempt) string { return "1001" }, opts: []idem.ExecuteOption{idem.WithOuterScope()}},
		"joined":         {key: func(*idem.Attempt) string { return idem.JoinKey("north", "1001") }},
		"downstream key": {key: func(run *idem.Attempt) string { return run.StepKey("book") }},
	} {
		orders, texts := reporting(t, idem.NoticeHazard)
		for range 2 {
			inside(t, "north", func(ctx context.Context) error {
				run, _ := idem.FromContext(ctx)
				err := idem.Do(ctx, row.key(run), nothing, append(row.opts, idem.On(orders))...)
				if row.want == 0 {
					return err
				}
				wantError(t, err, idem.ErrConfig)
				return nil
			})
		}
		if len(*texts) != row.want {
			t.Errorf("%s: got the notices %q, want %d", name, *texts, row.want)
		}
	}
}

// keysOfSellers returns what key returns in a step for each of two sellers.
func keysOfSellers(ctx context.Context, key func(context.Context, *idem.Attempt) string) (keys [2]string) {
	for i, seller := range []string{"ann", "bob"} {
		keys[i], _ = idem.Step(ctx, seller, func(ctx context.Context) (string, error) {
			run, _ := idem.FromContext(ctx)
			return key(ctx, run), nil
		})
	}
	return keys
}

func TestKeysThatDoNotInheritAreReportedOnce(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		key  func(context.Context, *idem.Attempt) string
		want int
	}{
		"DownstreamKey": {func(_ context.Context, run *idem.Attempt) string { return run.DownstreamKey("charge") }, 1},
		"client":        {func(ctx context.Context, _ *idem.Attempt) string { key, _ := enlist.OutgoingKey(ctx); return key }, 1},
		"client with a purpose": {func(ctx context.Context, run *idem.Attempt) string {
			key, _ := enlist.OutgoingKey(idem.ContextWithPurpose(ctx, "charge"))
			if key != run.StepKey("charge") {
				t.Errorf("the client sends %q, want the key of the step", key)
			}
			return key
		}, 0},
	} {
		op, texts := reporting(t, idem.NoticeHazard)
		for _, order := range []string{"1", "2"} {
			testenv.Must(t, idem.Do(t.Context(), order, func(ctx context.Context) error { keysOfSellers(ctx, row.key); return nil }, idem.On(op)))
		}
		if len(*texts) != row.want {
			t.Errorf("%s: got the notices %q, want %d", name, *texts, row.want)
		}
	}
}
