package core_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// durationOptions are the options of a call that can repeat an effect if they're too short.
var durationOptions = map[string]func(time.Duration) idem.Option{
	"WithRetention":        idem.WithRetention,
	"WithFailureRetention": idem.WithFailureRetention,
	"WithLeaseTTL":         idem.WithLeaseTTL,
	"WithReconcileAfter":   idem.WithReconcileAfter,
}

// passDuration passes d in each way that a program can. It calls check with the option's name, the
// place that received it, and the resulting error and log.
func passDuration(t *testing.T, d time.Duration, check func(t *testing.T, name, place string, err error, log *testenv.Log)) {
	t.Helper()
	use := func(name, place string, pass func(*testing.T, *idem.Operation) error) {
		t.Run(d.String()+"/"+name+"/"+place, func(t *testing.T) {
			t.Parallel()
			log := new(testenv.Log)
			op := memoryOperation(t, idem.AtLeastOnce, idem.WithLogger(log.Logger()))
			check(t, name, place, errors.Join(pass(t, op), pass(t, op)), log)
		})
	}
	useInNew := func(name string, option idem.OperationOption) {
		use(name, "New", func(t *testing.T, _ *idem.Operation) error {
			t.Helper()
			return testenv.ErrorOf(idem.New("orders", stores.Memory(t), idem.AtLeastOnce, option))
		})
	}

	for name, option := range durationOptions {
		useInNew(name, option(d))
		use(name, "With", func(_ *testing.T, op *idem.Operation) error { return testenv.ErrorOf(op.With(option(d))) })
		use(name, "Do", func(t *testing.T, op *idem.Operation) error {
			t.Helper()
			// A canceled call applies its options but never starts, so no short lease can expire.
			ctx, cancel := context.WithCancel(t.Context())
			cancel()
			if err := idem.Do(ctx, "order-7", nothing, idem.On(op), option(d)); !errors.Is(err, context.Canceled) {
				return err
			}
			return nil
		})
	}
	useInNew("WithTombstone", idem.WithTombstone(d))
	use("Retain", "Do", func(t *testing.T, op *idem.Operation) error {
		t.Helper()
		return idem.Do(t.Context(), testenv.UniqueName(), func(ctx context.Context) error {
			attempt, _ := idem.FromContext(ctx)
			return attempt.Retain(d)
		}, idem.On(op))
	})
}

func TestDurationWithoutItsUnitIsRefusedWhereverItIsPassed(t *testing.T) {
	t.Parallel()
	const hour, day = 60 * 60, 24 * 60 * 60
	for _, d := range []time.Duration{30 * day, 365 * day, 1000 * hour / 2, 1000 * hour, 1000 * day} {
		passDuration(t, d, func(t *testing.T, name, _ string, err error, _ *testenv.Log) {
			t.Helper()
			wantError(t, err, idem.ErrConfig)
			testenv.WantMessage(t, err, name+" is only "+d.String())
			testenv.WantMessage(t, err, "time.Second")
		})
	}
}

// A call may compute a whole number of milliseconds, so one that looks wrong isn't certain to be.
func TestMonthInMillisecondsIsRefusedAtStartupAndOtherwiseLoggedOnce(t *testing.T) {
	t.Parallel()
	passDuration(t, 30*24*60*60*1000, func(t *testing.T, name, place string, err error, log *testenv.Log) {
		t.Helper()
		switch {
		case name == "WithLeaseTTL", name == "WithReconcileAfter": // no one means a month for these
			testenv.Must(t, err)
			log.WantLines(t, 0)
		case place == "New":
			wantError(t, err, idem.ErrConfig)
		default:
			testenv.Must(t, err)
			log.WantLines(t, 1, "idem: hazard", name+" is only 2.592s")
		}
	})
}

func TestShortDurationOnPurposeIsAcceptedWhereverItIsPassed(t *testing.T) {
	t.Parallel()
	for _, d := range []time.Duration{time.Millisecond, 1500 * time.Microsecond, 54 * time.Millisecond, time.Second / 3, 10800 * time.Millisecond} {
		passDuration(t, d, func(t *testing.T, _, _ string, err error, log *testenv.Log) {
			t.Helper()
			testenv.Must(t, err)
			log.WantLines(t, 0)
		})
	}
}

func TestRoundDurationsAndTheirFractionsAreQuiet(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	for n := 1; n <= 1000; n++ {
		millis, divisor := time.Duration(n)*time.Millisecond, time.Duration(n)
		for _, d := range []time.Duration{
			millis, 25 * millis, 100 * millis, millis + time.Millisecond/2,
			time.Second / divisor, time.Minute / divisor, time.Hour / divisor,
		} {
			testenv.Must(t, testenv.ErrorOf(op.With(idem.WithRetention(d))))
		}
	}
	log.WantLines(t, 0)
}

func TestComputedDurationsAreLoggedAtMostOnce(t *testing.T) {
	t.Parallel()
	var log testenv.Log
	op := memoryOperation(t, idem.AtLeastOnce, idem.WithLogger(log.Logger()))
	for jitter := time.Millisecond; jitter < 3*time.Second; jitter += time.Millisecond {
		testenv.Must(t, testenv.ErrorOf(op.With(
			idem.WithFailureRetention(time.Second+jitter), idem.WithLeaseTTL(30*time.Second+jitter), idem.WithReconcileAfter(30*time.Second+jitter))))
	}
	log.WantLines(t, 1)
	log.WantLines(t, 1, "WithFailureRetention")
}

func TestClockSkewWithoutItsUnitIsRefused(t *testing.T) {
	t.Parallel()
	for skew, refused := range map[time.Duration]bool{
		1: true, 60: true, 500: true, 60 * 1000: true,
		0: false, 100 * time.Microsecond: false, time.Millisecond: false, time.Minute: false,
	} {
		store, err := idemkv.New(new(kvmem.Backend), idemkv.WithClockSkew(skew))
		testenv.Must(t, err)
		_, err = idem.New("orders", store, idem.AtLeastOnce)
		if refused {
			testenv.WantMessage(t, err, "WithClockSkew is only "+skew.String())
		} else {
			testenv.Must(t, err)
		}
	}
}
