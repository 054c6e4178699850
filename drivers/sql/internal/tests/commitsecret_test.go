package tests_test

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// losesOutcomes releases each key instead of completing it, which leaves what a crash would.
type losesOutcomes struct{ *spy.Driver }

func (s losesOutcomes) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	_, err := s.Release(ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token})
	return driver.CompleteResult{}, err
}

func TestCommitRecordIsComparedUnderItsSagasSecrets(t *testing.T) {
	t.Parallel()
	oldSecret, newSecret := []byte("0123456789abcdef"), []byte("fedcba9876543210")
	sagas, debits := spy.New(t), 0
	ledger := stores.Operation(t, "ledger", allstores.Open(t, testenv.SQLite), idem.ExactlyOnce)
	order := func(store driver.Driver, secrets idem.OperationOption) error {
		return idem.Do(t.Context(), "7", func(ctx context.Context) error {
			return testenv.ErrorOf(idem.StepOn(ctx, ledger, "debit", func(context.Context) (int, error) {
				debits++
				return debits, nil
			}))
		}, idem.On(stores.Operation(t, "orders", store, idem.AtLeastOnce, secrets)), idem.WithFingerprint(500))
	}
	_ = order(losesOutcomes{sagas}, idem.WithFingerprintKey(oldSecret))

	if err := order(sagas, idem.WithFingerprintKey(newSecret)); !errors.Is(err, idem.ErrUnreadable) {
		t.Errorf("without the old secret, got %v, want ErrUnreadable", err)
	}
	if err := order(sagas, idem.WithFingerprintKey(newSecret, oldSecret)); err != nil || debits != 1 {
		t.Errorf("got %v after %d debits, want success after one", err, debits)
	}
}
