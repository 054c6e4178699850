package idemsql

import (
	"context"
	"testing"

	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/scriptdb"
)

// Callers that expect batches send far more requests at a time than the pool has connections.
func TestStorePromisesToBatchJobsOnlyIfItWill(t *testing.T) {
	t.Parallel()
	script := mysqlVersioned("8.4.2").With(scriptdb.Script{"@@max_allowed_packet": scriptdb.Row(int64(64<<20), int64(1)), "SHOW VARIABLES": {}})
	for name, c := range map[string]struct {
		opts             []Option
		hasTenants, want bool
	}{
		"by default":      {want: true},
		"without batches": {opts: []Option{WithoutBatches()}},
		"with tenants":    {hasTenants: true},
	} {
		db := scriptdb.Open(t, script)
		db.SetMaxIdleConns(0)
		db.OnConnect = func(ctx context.Context) error {
			if c.hasTenants {
				ctx.Value("tenant")
			}
			return nil
		}
		s, err := New(t.Context(), db.DB, c.opts...)
		testenv.Must(t, err)
		store := traits.Of(s)
		store.TenantRouting.Answered()

		got := [...]bool{store.BatchesRetries(), store.BatchesStartOfJob(maxBatchedOutcomeSize), store.BatchesStartOfJob(maxBatchedOutcomeSize + 1)}
		if want := [...]bool{c.want, c.want, false}; got != want {
			t.Errorf("%s: got %v for retries, a small job, and a large one; want %v", name, got, want)
		}
	}
}
