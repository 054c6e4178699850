package tests_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.opentelemetry.io/otel/metric"
	"go.opentelemetry.io/otel/metric/noop"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemotel"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const countInterval = 5 * time.Minute

// hookedLister is a store that calls a function before each List.
type hookedLister struct {
	driver.Driver

	before atomic.Pointer[func(context.Context) error]
	lists  atomic.Int32
}

func (l *hookedLister) Unwrap() driver.Driver { return l.Driver }

func (l *hookedLister) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	l.lists.Add(1)
	if before := l.before.Load(); before != nil {
		if err := (*before)(ctx); err != nil {
			return driver.ListResult{}, err
		}
	}
	store, _ := driver.As[driver.Lister](l.Driver)
	return store.List(context.WithoutCancel(ctx), p)
}

// wantUnknownGauges checks the gauges of the operation "payments" once the background count is
// idle.
func (r *recorder) wantUnknownGauges(t *testing.T, want string) {
	t.Helper()
	synctest.Wait()
	const labels = "idem.operation=payments"
	var got []string
	if m, found := r.read(t, "idem.unknown.outcomes")[labels]; found {
		got = append(got, fmt.Sprint("outcomes=", m.count))
	}
	if m, found := r.read(t, "idem.unknown.age")[labels]; found {
		got = append(got, fmt.Sprint("age=", time.Duration(m.sum)*time.Second))
	}
	if m, found := r.read(t, "idem.unknown.time_left")[labels]; found {
		got = append(got, fmt.Sprint("time_left=", time.Duration(m.sum)*time.Second))
	}
	if m, found := r.read(t, "idem.unknown.stale")[labels]; found {
		got = append(got, fmt.Sprint("stale=", m.count))
	}
	if strings.Join(got, " ") != want {
		t.Errorf("got the gauges %q, want %q", got, want)
	}
}

func TestGaugesShowHowLongAnAbandonedChargeCanBeSettled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		op, err := r.operation(t, stores.Memory(t), idem.AtLeastOnce).With(idem.WithRetention(72*time.Hour), idem.WithRerunWindow(23*time.Hour))
		testenv.Must(t, err)
		gauges, err := r.ObserveUnknown(op, countInterval)
		testenv.Must(t, err)
		defer func() { testenv.Must(t, gauges.Unregister()) }()

		for _, key := range []string{"older", "newer"} {
			_ = idem.Do(t.Context(), key, func(ctx context.Context) error {
				attempt, _ := idem.FromContext(ctx)
				_ = attempt.StepKey("charge")
				return context.DeadlineExceeded
			}, idem.On(op))
			time.Sleep(time.Hour)
		}
		r.wantUnknownGauges(t, "outcomes=0 age=0s stale=0")

		time.Sleep(23 * time.Hour)
		r.wantUnknownGauges(t, "outcomes=2 age=2h0m0s time_left=47h0m0s stale=0")
		testenv.Must(t, op.Resolve(t.Context(), "older", idem.NotRun()))
		time.Sleep(time.Hour)
		r.wantUnknownGauges(t, "outcomes=1 age=2h0m0s time_left=47h0m0s stale=0")
	})
}

func TestGaugesShowTheOldestOutcomeAndTheFirstToExpireWhereverTheyAreListed(t *testing.T) {
	t.Parallel()
	for _, keys := range [][]string{{"a", "b"}, {"b", "a"}} {
		synctest.Test(t, func(t *testing.T) {
			r := newRecorder(t)
			op, err := r.operation(t, stores.Memory(t), idem.AtLeastOnce).With(idem.WithRetention(72*time.Hour), idem.WithRerunWindow(time.Hour))
			testenv.Must(t, err)
			for _, key := range keys {
				_ = idem.Do(t.Context(), key, func(ctx context.Context) error {
					attempt, _ := idem.FromContext(ctx)
					_ = attempt.StepKey("charge")
					return context.DeadlineExceeded
				}, idem.On(op))
				time.Sleep(2 * time.Hour)
			}

			gauges, err := r.ObserveUnknown(op, countInterval)
			testenv.Must(t, err)
			r.wantUnknownGauges(t, "outcomes=2 age=3h0m0s time_left=68h0m0s stale=0")
			testenv.Must(t, gauges.Unregister())
		})
	}
}

func TestGaugesShowUnknownOutcomesUntilTheyAreSettled(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		store := &hookedLister{Driver: stores.Memory(t)}
		op := r.operation(t, store, idem.AtMostOnce)
		gauges, err := r.ObserveUnknown(op, countInterval)
		testenv.Must(t, err)
		r.wantUnknownGauges(t, "outcomes=0 age=0s stale=0")

		for _, key := range []string{"older", "newer"} {
			_ = idem.Do(t.Context(), key, func(context.Context) error { return context.DeadlineExceeded }, idem.On(op))
			time.Sleep(time.Hour)
		}
		r.wantUnknownGauges(t, "outcomes=2 age=2h0m0s stale=0")

		testenv.Must(t, op.Resolve(t.Context(), "older", idem.NotRun()))
		time.Sleep(countInterval)
		r.wantUnknownGauges(t, "outcomes=1 age=1h5m0s stale=0")

		testenv.Must(t, gauges.Unregister())
		time.Sleep(time.Hour)
		r.wantUnknownGauges(t, "")
		if got, want := store.lists.Load(), int32(1+125/5); got != want {
			t.Errorf("got %d scans, want %d: one for each interval, and none for a collection or after Unregister", got, want)
		}
	})
}

func TestFailedOrOverdueCountIsNotReportedAsZero(t *testing.T) {
	t.Parallel()
	for name, fault := range map[string]func(context.Context) error{
		"the store fails":                func(context.Context) error { return errors.New("connection refused") },
		"the store hangs":                func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() },
		"the driver ignores the timeout": func(context.Context) error { time.Sleep(time.Hour); return nil },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				r := newRecorder(t)
				store := &hookedLister{Driver: stores.Memory(t)}
				var log strings.Builder
				op := stores.Operation(t, "payments", store, idem.AtMostOnce, idem.WithLogger(slog.New(slog.NewTextHandler(&log, nil))))
				gauges, err := r.ObserveUnknown(op, countInterval)
				testenv.Must(t, err)
				defer func() { testenv.Must(t, gauges.Unregister()) }()
				r.wantUnknownGauges(t, "outcomes=0 age=0s stale=0")

				store.before.Store(&fault)
				time.Sleep(2*countInterval + time.Second)
				began := time.Now()
				r.wantUnknownGauges(t, "stale=1")
				testenv.Must(t, idem.Do(t.Context(), "k", nothing, idem.On(op)))
				if waited := time.Since(began); waited != 0 {
					t.Errorf("a collection and a call waited for %v, want no wait", waited)
				}

				store.before.Store(nil)
				time.Sleep(2 * time.Hour)
				r.wantUnknownGauges(t, "outcomes=0 age=0s stale=0")
				if !strings.Contains(log.String(), "counting unknown outcomes failed") {
					t.Errorf("got the log %q, want the failure", log.String())
				}
				if strings.Contains(log.String(), "the call was not completed") {
					t.Errorf("got the log %q, want no mention of a call", log.String())
				}
			})
		})
	}
}

func TestCountIsStaleUntilTheFirstScanEnds(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := newRecorder(t)
		store := &hookedLister{Driver: stores.Memory(t)}
		slow := func(context.Context) error { time.Sleep(30 * time.Second); return nil }
		store.before.Store(&slow)
		gauges, err := r.ObserveUnknown(r.operation(t, store, idem.AtMostOnce), time.Second)
		testenv.Must(t, err)
		r.wantUnknownGauges(t, "stale=1")

		time.Sleep(30 * time.Second)
		r.wantUnknownGauges(t, "outcomes=0 age=0s stale=0")
		testenv.Must(t, gauges.Unregister())
	})
}

func TestObserveUnknownRejectsWhatItCannotCount(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	op := r.operation(t, stores.Memory(t), idem.AtMostOnce)
	withoutLister := r.operation(t, struct{ driver.Driver }{stores.Memory(t)}, idem.AtMostOnce)
	for says, err := range map[string]error{
		"needs an operation": testenv.ErrorOf(r.ObserveUnknown(nil, time.Minute)),
		"created by":         testenv.ErrorOf(r.ObserveUnknown(new(idem.Operation), time.Minute)),
		"interval 0s":        testenv.ErrorOf(r.ObserveUnknown(op, 0)),
		"interval 300ns":     testenv.ErrorOf(r.ObserveUnknown(op, 300)),
		"can list records":   testenv.ErrorOf(r.ObserveUnknown(withoutLister, time.Minute)),
	} {
		if err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want an error with %q", err, says)
		}
	}
}

func TestOnlyOneCountAtATimeMayUseAnAlias(t *testing.T) {
	t.Parallel()
	r := newRecorder(t)
	first, err := r.ObserveUnknown(r.operation(t, stores.Memory(t), idem.AtMostOnce), time.Minute)
	testenv.Must(t, err)
	onOtherStore := r.operation(t, stores.Memory(t), idem.AtMostOnce)
	if _, err := r.ObserveUnknown(onOtherStore, time.Minute); err == nil || !strings.Contains(err.Error(), "already called for operation") {
		t.Errorf("got %v, want a refusal", err)
	}

	testenv.Must(t, first.Unregister())
	second, err := r.ObserveUnknown(onOtherStore, time.Minute)
	testenv.Must(t, err)
	testenv.Must(t, second.Unregister())
}

var errNoGauges = errors.New("gauges are not supported")

type (
	gaugelessProvider struct{ noop.MeterProvider }
	gaugelessMeter    struct{ noop.Meter }
)

func (gaugelessProvider) Meter(string, ...metric.MeterOption) metric.Meter { return gaugelessMeter{} }

func (gaugelessMeter) Float64ObservableGauge(string, ...metric.Float64ObservableGaugeOption) (metric.Float64ObservableGauge, error) {
	return noop.Float64ObservableGauge{}, errNoGauges
}

func TestObserveUnknownFailsIfAGaugeCannotBeCreated(t *testing.T) {
	t.Parallel()
	telemetry, err := idemotel.New(idemotel.WithMeterProvider(gaugelessProvider{}))
	testenv.Must(t, err)
	_, err = telemetry.ObserveUnknown(stores.Operation(t, "payments", stores.Memory(t), idem.AtMostOnce), time.Minute)
	if !errors.Is(err, errNoGauges) {
		t.Errorf("got %v, want the meter's error", err)
	}
}
