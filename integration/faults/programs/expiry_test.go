package programs

import (
	"context"
	"slices"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// stepKeys notes the keys of the steps that are claimed.
type stepKeys struct {
	driver.Driver

	keys []driver.Key
}

func (s *stepKeys) Unwrap() driver.Driver { return s.Driver }

func (s *stepKeys) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if strings.HasSuffix(p.Key.Scope, "0:,") {
		s.keys = append(s.keys, p.Key)
	}
	return s.Driver.Claim(ctx, p)
}

// The claim of such a step is kept for ever, in case its process dies. Redis deletes steps by a
// clock that a test cannot move.
func TestStepOfStepOnExpiresWhenItHasEnded(t *testing.T) {
	t.Parallel()
	allstores.Each(t, append([]testenv.Name{"bbolt", testenv.Mongo}, allstores.Databases...), func(t *testing.T, name testenv.Name) {
		t.Helper()
		jump := newJumpingStore(t, name)
		claimed := &stepKeys{Driver: jump(0)}
		payouts := stores.Operation(t, "payouts", claimed, idem.AtLeastOnce)
		ledger := stores.Operation(t, "ledger", allstores.Open(t, testenv.SQLite), idem.ExactlyOnce)
		for key, failure := range map[string]error{"booked": nil, "rolled back": errTimeout} {
			_ = idem.Do(t.Context(), key, func(ctx context.Context) error {
				return testenv.ErrorOf(idem.StepOn(ctx, ledger, "book", func(context.Context) (int, error) { return 1, failure }))
			}, idem.On(payouts))
		}
		testenv.Must(t, payouts.Drain(t.Context()))

		var store driver.Driver
		deleted := 0
		for range 3 {
			store = jump(10 * day)
			if purger, ok := driver.As[driver.Purger](store); ok {
				res, err := purger.Purge(t.Context(), driver.PurgeParams{Limit: 100})
				testenv.Must(t, err)
				deleted += res.Purged
			}
		}

		inspector, _ := driver.As[driver.Inspector](store)
		for _, key := range claimed.keys {
			if res, err := inspector.Inspect(t.Context(), driver.InspectParams{Key: key}); err != nil || res.Found {
				t.Errorf("got %+v, %v, want no record", res.Record, err)
			}
		}
		const records = 4 // two keys and two steps
		if slices.Contains(allstores.Databases, name) && deleted != records {
			t.Errorf("the purges have deleted %d records, want %d", deleted, records)
		}
	})
}
