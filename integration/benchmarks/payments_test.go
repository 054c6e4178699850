package benchmarks_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type sendFunc = func(ctx context.Context, key string) (string, error)

// A chargeStep is the first step of a payment.
type chargeStep func(ctx context.Context, send sendFunc) (string, error)

func ordinaryStep(ctx context.Context, send sendFunc) (string, error) {
	return idem.Step(ctx, "charge", func(ctx context.Context) (string, error) {
		attempt, _ := idem.FromContext(ctx)
		return send(ctx, attempt.StepKey("cards"))
	})
}

func stepWithLookup(ctx context.Context, send sendFunc) (string, error) {
	cards := idem.Provider{KeyPurpose: "cards", Deduplicates: true, SearchLag: time.Hour}
	return idem.StepWithLookup(ctx, "charge", cards, send, func(context.Context, string) (string, bool, error) {
		return "", false, errors.New("nothing is looked up within the window")
	})
}

// newPayments returns the payment of examples/charge, which charges and then saves the result.
func (s *distantStore) newPayments(b *testing.B, charge chargeStep, send sendFunc) (*idem.Operation, func(context.Context, string) (string, error)) {
	b.Helper()
	op := stores.Operation(b, "payments", s.store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour))
	pay, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (string, error) {
		receipt, err := charge(ctx, send)
		if err == nil {
			_, err = idem.Step(ctx, "save", func(context.Context) (bool, error) { return true, nil })
		}
		return receipt, err
	}, idem.UntilDone())
	testenv.Must(b, err)
	return op, pay
}

// runPendingPayments makes all pending payments due, as an operator does after an outage.
func (s *distantStore) runPendingPayments(b *testing.B) {
	b.Helper()
	tools := admin.New(s.store, func(context.Context, admin.Change) {})
	calls := admin.Selection{Operation: "payments", Function: "charge"}
	testenv.Must(b, testenv.ErrorOf(tools.RunPendingCalls(b.Context(), calls, admin.Reason{Who: "ann", Why: "the outage is over"})))
}

// BenchmarkLookup compares a payment whose first step has a lookup with one whose step has none. See
// compareTurns for the metrics.
func BenchmarkLookup(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		for _, callers := range []int{1, 64} {
			b.Run(strconv.Itoa(callers), func(b *testing.B) {
				s := openDistantStore(b, server)
				firstCalls := func(charge chargeStep) func(context.Context) error {
					_, pay := s.newPayments(b, charge, func(_ context.Context, key string) (string, error) { return key, nil })
					return func(ctx context.Context) error { return testenv.ErrorOf(pay(ctx, newUUID())) }
				}
				compareTurns(b, callers, firstCalls(stepWithLookup), firstCalls(ordinaryStep))
			})
		}
	})
}

// BenchmarkResultOf compares ResultOf with a query for the payment's row. See compareTurns for the metrics.
func BenchmarkResultOf(b *testing.B) {
	const payments = 200
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		for _, size := range []int{30, 100_000} {
			for _, callers := range []int{1, 64} {
				b.Run(fmt.Sprintf("bytes=%d/%d", size, callers), func(b *testing.B) {
					s := openDistantStore(b, server)
					op, pay := s.newPayments(b, stepWithLookup, func(context.Context, string) (string, error) { return strings.Repeat("r", size), nil })
					var calls atomic.Int64
					nextKey := func() string { return "order-" + strconv.FormatInt(calls.Add(1)%payments, 10) }
					repeat(b, payments, func(ctx context.Context) error { return testenv.ErrorOf(pay(ctx, nextKey())) })
					s.analyze()

					var scope string
					testenv.Must(b, s.near.Get(&scope, "SELECT scope FROM "+s.table+" WHERE id = 'order-1'"))
					compareTurns(b, callers, func(ctx context.Context) error {
						return testenv.ErrorOf(op.ResultOf[string](ctx, "charge", nextKey()))
					}, func(context.Context) error {
						return s.query("SELECT outcome FROM " + s.table + " WHERE scope = '" + scope + "' AND id = '" + nextKey() + "'")
					})
				})
			}
		}
	})
}

// BenchmarkPendingPayments compares how long Resume takes to finish the payments that an outage left,
// once they're all due, with River's time for as many jobs. The provider takes 20 ms, and River has
// backlogWorkers workers. See compareWithRiver for the metrics.
func BenchmarkPendingPayments(b *testing.B) {
	for _, payments := range []int{50, 2000} {
		b.Run("payments="+strconv.Itoa(payments), func(b *testing.B) {
			postgres, mysql, river := openDistantStore(b, testenv.Postgres), openDistantStore(b, testenv.MySQL), openDistantRiver(b)
			compareWithRiver(b, payments, river.contender(river.drain(b, payments, callProvider)),
				postgres.contender("postgres", postgres.finishPayments(b, payments)),
				mysql.contender("mysql", mysql.finishPayments(b, payments)))
		})
	}
}

func (s *distantStore) finishPayments(b *testing.B, payments int) task {
	b.Helper()
	return func() func() {
		waiting := newBacklog(payments)
		provider := waiting.watch(b, callProvider)
		var isUp atomic.Bool
		op, pay := s.newPayments(b, stepWithLookup, func(ctx context.Context, key string) (string, error) {
			if !isUp.Load() {
				return "", errOutage
			}
			return key, provider(ctx, key)
		})
		failPayments(b, payments, pay)
		s.runPendingPayments(b)
		s.analyze()
		isUp.Store(true)
		return waiting.resume(b, op)
	}
}

var errOutage = errors.New("503 Service Unavailable")

// failPayments makes n payments while the provider returns errOutage.
func failPayments(b *testing.B, n int, pay func(context.Context, string) (string, error)) {
	b.Helper()
	repeat(b, n, func(ctx context.Context) error {
		if _, err := pay(ctx, newUUID()); !errors.Is(err, idem.ErrPending) {
			return fmt.Errorf("want a pending payment: %w", err)
		}
		return nil
	})
}
