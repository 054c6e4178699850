package tests_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/stores"
)

var addressesInMemory = []string{"memory:", "sqlite::memory:"}

const lostWritesRemedy = "acceptLostWrites: true"

func TestStoreInMemoryRefusesAtMostOnceEvenWithoutVerify(t *testing.T) {
	t.Parallel()
	for _, address := range addressesInMemory {
		var log testenv.Log
		op, err := idem.New("emails", open(t, address, stores.Options{}).Driver, idem.AtMostOnce, idem.WithLogger(log.Logger()))
		testenv.Must(t, err)

		err = idem.Do(t.Context(), "order-7", func(context.Context) error { return errors.New("the function ran") }, idem.On(op))
		if !errors.Is(err, driver.ErrUnfit) {
			t.Errorf("%s: got %v, want ErrUnfit", address, err)
		}
		testenv.WantMessage(t, err, lostWritesRemedy)
	}
}

func TestMemoryURLWarnsOnlyIfRerunsAreForbidden(t *testing.T) {
	t.Parallel()
	for wantLines, opts := range [][]idem.OperationOption{nil, {idem.WithRerunWindow(time.Hour)}} {
		var log testenv.Log
		op, err := idem.New("emails", open(t, "memory:", stores.Options{}).Driver, idem.AtLeastOnce, append(opts, idem.WithLogger(log.Logger()))...)
		testenv.Must(t, err)
		testenv.Must(t, op.Verify(t.Context()))
		log.WantLines(t, wantLines, lostWritesRemedy)
	}
}

// payOut verifies the store, and then makes one payout through a provider that has no idempotency keys.
func payOut(t *testing.T, store driver.Driver, log *testenv.Log) (requests int, _ error) {
	t.Helper()
	op, err := idem.New("payouts", store, idem.AtLeastOnce, idem.WithRetention(idem.RetainForever), idem.WithLogger(log.Logger()))
	testenv.Must(t, err)
	send := func(context.Context, string) (string, error) {
		requests++
		return "receipt", nil
	}
	find := func(context.Context, string) (string, bool, error) { return "", false, nil }
	pay, err := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (string, error) {
		return idem.StepWithLookup(ctx, "transfer", idem.Provider{KeyPurpose: "bank", SearchLag: time.Minute}, send, find)
	}, idem.UntilDone(), idem.WithoutFingerprint())
	testenv.Must(t, err)
	testenv.Must(t, op.Verify(t.Context()))

	_, err = pay(t.Context(), "order-7")
	testenv.Must(t, op.Drain(t.Context()))
	return requests, err
}

func TestFirstPayoutFromAStoreInMemoryNamesARemedyThatWorks(t *testing.T) {
	t.Parallel()
	for _, address := range addressesInMemory {
		var log testenv.Log
		requests, err := payOut(t, open(t, address, stores.Options{}).Driver, &log)
		testenv.WantMessage(t, err, "the check for AtMostOnce", lostWritesRemedy)
		log.WantLines(t, 1, "steps without Deduplicates send nothing", lostWritesRemedy)
		if requests != 0 {
			t.Errorf("%s: sent %d requests, want none", address, requests)
		}

		requests, err = payOut(t, open(t, address, stores.Options{AcceptLostWrites: true}).Driver, &log)
		if requests != 1 || err != nil {
			t.Errorf("%s with the risk accepted: got %v after %d requests, want a payout", address, err, requests)
		}
	}
}
