// These tests cover which jobs Later accepts.

package tests_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// lacksFeatures is a store that doesn't declare some of its features.
type lacksFeatures struct {
	*spy.Driver

	lacks driver.Features
}

func (d lacksFeatures) Capabilities() driver.Capabilities {
	caps := d.Driver.Capabilities()
	caps.Features &^= d.lacks
	return caps
}

func discard(context.Context, string) error { return nil }

func TestLaterRefusesASetupThatCouldLoseAJob(t *testing.T) {
	t.Parallel()
	later := func(lacks driver.Features, fn func(context.Context, string) error, opts ...idem.WrapOption) error {
		return testenv.ErrorOf(idem.Later(operationOn(t, lacksFeatures{spy.New(t), lacks}, idem.AtLeastOnce), "publish", keyIsInput, fn, opts...))
	}
	for says, err := range map[string]error{
		"the function must not be nil": later(0, nil),
		"without PolicyHold":           later(0, discard, idem.WithFailurePolicy(idem.PolicyHold)),
		"do not support WithFormerKey": later(0, discard, withoutFirstScope),
		"driver.FeatureFirstInput":     later(driver.FeatureFirstInput, discard),
		"driver.FeatureCorrect":        later(driver.FeatureCorrect, discard),
	} {
		wantError(t, err, idem.ErrConfig)
		testenv.WantMessage(t, err, says)
	}
}

func TestJobIsRefusedUnlessItsKeyAndWholeInputCanBeStored(t *testing.T) {
	t.Parallel()
	failingKey := func(string) (string, error) { return "k", errBrokerDown }
	for name, row := range map[string]struct {
		key  idem.KeyFunc[string]
		opts []idem.OperationOption
		want error
	}{
		"the key function fails": {failingKey, nil, idem.ErrInvalidKey},
		"the input is too large": {keyIsInput, []idem.OperationOption{idem.WithMaxResultSize(10)}, idem.ErrConfig},
	} {
		publish, err := idem.Later(memoryOperation(t, idem.AtLeastOnce, row.opts...), "publish", row.key, discard)
		testenv.Must(t, err)
		if err := publish(t.Context(), "the text of the event"); !errors.Is(err, row.want) {
			t.Errorf("%s: got %v, want %v", name, err, row.want)
		}
	}
}

func TestJobIsRefusedIfItsFingerprintCannotBeComputed(t *testing.T) {
	t.Parallel()
	publish, err := idem.Later(memoryOperation(t, idem.AtLeastOnce), "publish", keyIsInput, discard, idem.WithInputFingerprint("Amount"))
	testenv.Must(t, err)
	wantError(t, publish(t.Context(), "13"), idem.ErrConfig)
}

// writeOnly can be encoded, but not decoded.
type writeOnly struct{ Cents int }

func (*writeOnly) MarshalText() ([]byte, error) { return []byte("text"), nil }
func (*writeOnly) UnmarshalText([]byte) error   { return errors.New("not a number") }

func TestJobDoesNotRunWithAnInputThatItCannotRead(t *testing.T) {
	t.Parallel()
	op, texts := reporting(t, idem.NoticeNotResumed, idem.WithUncheckedType[writeOnly]())
	payOut, err := idem.Later(op, "payout", idem.KeyOf(func(*writeOnly) string { return "k" }), func(_ context.Context, in *writeOnly) error {
		t.Errorf("the job ran with the input %+v, want no run", in)
		return nil
	}, idem.WithoutFingerprint())
	testenv.Must(t, err)
	testenv.Must(t, errors.Join(payOut(t.Context(), &writeOnly{Cents: 500}), op.Drain(t.Context())))
	if len(*texts) != 1 {
		t.Errorf("got the notices %q, want one", *texts)
	}
}

func TestUnreadableJobIsReportedWithItsWholeKey(t *testing.T) {
	t.Parallel()
	observer, keys := keysNotResumed()
	op := memoryOperation(t, idem.AtLeastOnce, observer, idem.WithUncheckedType[writeOnly]())
	keyOf := idem.KeyOf(func(in *writeOnly) string { return strings.Repeat("k", in.Cents) })
	payOut, err := idem.Later(op, "payout", keyOf, func(context.Context, *writeOnly) error { return nil }, idem.WithoutFingerprint())
	testenv.Must(t, err)
	testenv.Must(t, errors.Join(payOut(t.Context(), &writeOnly{Cents: 500}), op.Drain(t.Context())))
	if want := []string{strings.Repeat("k", 500)}; !slices.Equal(*keys, want) {
		t.Errorf("got the keys %q, want %q", *keys, want)
	}
}

func TestUnreadableJobIsNotMistakenForOneWithAnUnsetID(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, hazards := reporting(t, idem.NoticeHazard, idem.WithUncheckedType[writeOnly]())
		keyOf := func(in writeOnly) (string, error) {
			return fmt.Sprintf("%032d", in.Cents) + strings.Repeat("k", in.Cents), nil
		}
		payOut, err := idem.Later(op, "payout", keyOf, func(context.Context, writeOnly) error { return nil }, idem.WithoutFingerprint())
		testenv.Must(t, err)
		testenv.Must(t, payOut(t.Context(), writeOnly{Cents: 500}))
		time.Sleep(time.Hour)
		testenv.Must(t, op.ResumeOnce(t.Context()))
		if len(*hazards) > 0 {
			t.Errorf("got the hazards %q, want none", *hazards)
		}
	})
}

// writeOnlyOrder has a key, and a field that can't be decoded.
type writeOnlyOrder struct {
	ID     string
	Amount *writeOnly
}

func TestUnreadableJobIsReportedWithItsKeyAfterTheCallerReusesItsMemory(t *testing.T) {
	t.Parallel()
	store, _ := allstores.SQL(t, testenv.SQLite)
	observer, keys := keysNotResumed()
	jobs := stores.Operation(t, "payouts", store, idem.AtLeastOnce, observer, idem.WithUncheckedType[writeOnlyOrder]())
	payOut, err := idem.Later(jobs, "payout", func(o writeOnlyOrder) (string, error) { return o.ID, nil },
		func(context.Context, writeOnlyOrder) error { return nil }, idem.WithoutFingerprint())
	testenv.Must(t, err)

	key, lender := strings.Repeat("k", 500), new(buffers)
	testenv.Must(t, idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
		defer lender.overwrite()
		return payOut(ctx, writeOnlyOrder{ID: lender.text(key), Amount: &writeOnly{Cents: 500}})
	}, idem.On(stores.Operation(t, "orders", store, idem.ExactlyOnce))))
	testenv.Must(t, jobs.Drain(t.Context()))
	if !slices.Equal(*keys, []string{key}) {
		t.Errorf("got the keys %q, want %q", *keys, key)
	}
}

func TestJobWhoseInputLostAFieldIsReportedWithItsWholeKey(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store, key := stores.Memory(t), strings.Repeat("k", 500)
		func() {
			type payout struct{ ID, Note string }
			payOut, err := idem.Later(stores.Operation(t, "payouts", store, idem.AtLeastOnce), "payout",
				idem.KeyOf(func(p payout) string { return p.ID }), func(context.Context, payout) error { return errBrokerDown }, idem.WithoutFingerprint())
			testenv.Must(t, err)
			testenv.Must(t, payOut(t.Context(), payout{ID: key, Note: "urgent"}))
		}()
		time.Sleep(time.Hour)

		type payout struct{ ID string }
		observer, keys := keysNotResumed()
		op := stores.Operation(t, "payouts", store, idem.AtLeastOnce, observer)
		_, err := idem.Later(op, "payout", idem.KeyOf(func(p payout) string { return p.ID }), func(context.Context, payout) error { return nil }, idem.WithoutFingerprint())
		testenv.Must(t, errors.Join(err, op.ResumeOnce(t.Context())))
		if !slices.Equal(*keys, []string{key}) {
			t.Errorf("got the keys %q, want %q", *keys, key)
		}
	})
}

func TestJobWithAScopeOfItsOwnIsAcceptedInAPrincipalsCall(t *testing.T) {
	t.Parallel()
	op, north := memoryOperation(t, idem.AtLeastOnce), idem.WithScope("north")
	publish, err := idem.Later(op, "publish", keyIsInput, discard, north)
	testenv.Must(t, err)
	testenv.Must(t, idem.Do(t.Context(), "order-7", func(ctx context.Context) error { return publish(ctx, "13") }, idem.On(op), north))
	testenv.Must(t, op.Drain(t.Context()))
}

func TestDuplicateOfAJobIsAcceptedAfterItsFingerprintWasRemoved(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	for _, opts := range [][]idem.WrapOption{{idem.WithInputFingerprint()}, nil} {
		op := operationOn(t, store, idem.AtLeastOnce)
		publish, err := idem.Later(op, "publish", keyIsInput, discard, opts...)
		testenv.Must(t, err)
		testenv.Must(t, errors.Join(publish(t.Context(), "13"), op.Drain(t.Context())))
	}
}
