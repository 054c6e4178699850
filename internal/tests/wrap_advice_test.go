package tests_test

import (
	"context"
	"math"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// Under Wrap, that option gives every input the same fingerprint.
func TestFingerprintBytesAreAdvisedOnlyForExecuteAndDo(t *testing.T) {
	t.Parallel()
	op := memoryOperation(t, idem.AtLeastOnce)
	for _, request := range []any{math.NaN(), "\xff", struct{ cents int }{5}} {
		err := idem.Do(t.Context(), "k", nothing, idem.On(op), idem.WithFingerprint(request))
		testenv.WantMessage(t, err, "WithFingerprintBytes if you call Execute or Do")
	}
}

func TestWrapWarnsThatRemovingAFormerNameRepeatsCalls(t *testing.T) {
	t.Parallel()
	pay := func(_ context.Context, r receipt) (receipt, error) { return r, nil }
	_, err := idem.Wrap(memoryOperation(t, idem.AtLeastOnce), "pay", receiptKey, pay, idem.WithFormerName("charge"), idem.WithoutFingerprint())
	testenv.WantMessage(t, err, "WithFormerKey", "earlier calls run again")
}
