package benchmarks_test

import (
	"context"
	"fmt"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// BenchmarkSteps compares a call that has steps with as many calls without steps, and one more. A
// ratio of 1 therefore means that a step costs as much as a call.
func BenchmarkSteps(b *testing.B) {
	for _, s := range sqlServers {
		compareSteps(b, s.name, func(b *testing.B) *idem.Operation {
			b.Helper()
			return openServer(b, s.driver, testenv.Backend(b, s.backend)).lease
		})
	}
	compareSteps(b, "sqlite", func(b *testing.B) *idem.Operation {
		b.Helper()
		return openServer(b, "sqlite", idemsql.SQLiteDSN(filepath.Join(b.TempDir(), "bench.db"))).lease
	})
	compareSteps(b, "redis", func(b *testing.B) *idem.Operation {
		b.Helper()
		return openRedis(b, idem.AtLeastOnce, 0).op
	})
}

func compareSteps(b *testing.B, store string, open func(*testing.B) *idem.Operation) {
	b.Helper()
	for _, steps := range []int{1, 3, 10} {
		for _, callers := range []int{1, 64} {
			b.Run(fmt.Sprintf("%s/%d/%d", store, steps, callers), func(b *testing.B) {
				op := open(b)
				var keys atomic.Int64
				nextKey := func() string { return "order-" + strconv.FormatInt(keys.Add(1), 10) }

				withSteps := func(ctx context.Context) error {
					return idem.Do(ctx, nextKey(), func(ctx context.Context) error { return runSteps(ctx, steps) }, idem.On(op))
				}
				withoutSteps := func(ctx context.Context) error {
					for range steps + 1 {
						if _, err := idem.Execute(ctx, nextKey(), charge, idem.On(op)); err != nil {
							return err
						}
					}
					return nil
				}
				compareTurns(b, callers, withSteps, withoutSteps)
			})
		}
	}
}

func runSteps(ctx context.Context, steps int) error {
	for i := range steps {
		if _, err := idem.Step(ctx, strconv.Itoa(i), charge); err != nil {
			return err
		}
	}
	return nil
}
