package benchmarks_test

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// BenchmarkWrapBatch compares WrapBatch with 64 workers around Execute, under AtLeastOnce and with
// a function that does nothing. See compareTasks for the metrics.
func BenchmarkWrapBatch(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		for _, inputs := range []int{100, 5000} {
			b.Run("inputs="+strconv.Itoa(inputs), func(b *testing.B) {
				op := stores.Operation(b, "emails", openDistantStore(b, server).store, idem.AtLeastOnce)
				batch, err := idem.WrapBatch(op, "send", idem.KeyOf(strings.Clone), func(context.Context, string) (int, error) { return 1, nil })
				testenv.Must(b, err)

				inBatch := func(keys []string) {
					_, errs := batch(b.Context(), keys)
					testenv.Must(b, errors.Join(errs...))
				}
				inWorkers := func(keys []string) {
					var workers errgroup.Group
					workers.SetLimit(64)
					for _, key := range keys {
						workers.Go(func() error {
							return testenv.ErrorOf(idem.Execute(b.Context(), key, func(context.Context) (int, error) { return 1, nil }, idem.On(op)))
						})
					}
					testenv.Must(b, workers.Wait())
				}
				withNewKeys := func(handle func([]string)) task {
					return func() func() {
						time.Sleep(1100 * time.Millisecond) // the store keeps batching for a second after the other side's turn
						keys := randomKeys(inputs)
						return func() { handle(keys) }
					}
				}

				inWorkers(randomKeys(1000)) // opens the connections, and prepares the statements
				compareTasks(b, 5, withNewKeys(inBatch), withNewKeys(inWorkers))
			})
		}
	})
}
