package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

func TestInvalidParametersAreRefusedInAndOutsideATransaction(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for name, call := range map[string]storeCall{
		"Schedule":   callWith((*idemsql.Store).Schedule, driver.ClaimParams{Key: key("order")}),
		"Transact":   transactCall(driver.ClaimParams{Key: key("order")}),
		"Resolve":    callWith((*idemsql.Store).Resolve, driver.ResolveParams{Key: key("order")}),
		"Postpone":   callWith((*idemsql.Store).Postpone, driver.PostponeParams{Key: key("order")}),
		"Unfinished": callWith((*idemsql.Store).Unfinished, driver.UnfinishedParams{}),
		"Purge":      callWith((*idemsql.Store).Purge, driver.PurgeParams{}),
	} {
		for _, call := range []storeCall{call, call.joined()} {
			if err := call(t.Context(), b.Store); !errors.Is(err, driver.ErrInvalid) {
				t.Errorf("%s: got %v, want ErrInvalid", name, err)
			}
		}
	}
}

func TestCursorThatNoListingReturnedIsRefused(t *testing.T) {
	t.Parallel()
	b := setup(t)
	for _, after := range []string{"x::id", "-1:scope:id", "9:scope:id", "8:scope:id", "4:scope:id"} {
		if _, err := b.List(t.Context(), driver.ListParams{Limit: 1, After: after}); !errors.Is(err, driver.ErrInvalid) {
			t.Errorf("%q: got %v, want ErrInvalid", after, err)
		}
	}
}

func TestSQLiteRefusesEveryWriteThatWouldWaitForItsOwnCaller(t *testing.T) {
	t.Parallel()
	b := setup(t)
	p := claimOf("order")
	for name, call := range map[string]storeCall{
		"Claim":    callWith((*idemsql.Store).Claim, p),
		"Complete": callWith((*idemsql.Store).Complete, completionOf(p, "paid")),
		"Release":  callWith((*idemsql.Store).Release, releaseOf(p)),
		"Purge":    callWith((*idemsql.Store).Purge, driver.PurgeParams{Limit: 1}),
		"Verify":   callWith((*idemsql.Store).Verify, driver.VerifyParams{}),
		"Migrate":  func(ctx context.Context, s *idemsql.Store) error { return s.Migrate(ctx) },
		"Transact": func(ctx context.Context, s *idemsql.Store) error {
			return transactCall(p)(driver.HideTransactions(ctx), s)
		},
	} {
		if err := call.joined()(t.Context(), b.Store); !errors.Is(err, driver.ErrNested) {
			t.Errorf("%s: got %v, want ErrNested", name, err)
		}
	}
}

func TestEnlistBlamesAFailedBeginOnTheDatabase(t *testing.T) {
	t.Parallel()
	testenv.WantMessage(t, testenv.ErrorOf(setup(t).Enlist(t.Context(), (*sql.Tx)(nil))), "Begin failed")
}

func TestFunctionThatLeavesACallRunningStoresNoOutcome(t *testing.T) {
	t.Parallel()
	for _, isJoined := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			b := setup(t)
			nestedEnded := make(chan error)
			call := storeCall(func(ctx context.Context, _ *idemsql.Store) error {
				_, err := b.transact(ctx, claimOf("outer"), func(ctx context.Context) error {
					go func() {
						nestedEnded <- testenv.ErrorOf(b.transact(ctx, claimOf("nested"), func(context.Context) error {
							time.Sleep(time.Hour)
							return nil
						}))
					}()
					synctest.Wait()
					return nil
				})
				return err
			})
			if isJoined {
				call = call.joined()
			}

			testenv.WantMessage(t, call(t.Context(), b.Store), "still running")
			if err := <-nestedEnded; err == nil || b.rows() != 0 {
				t.Errorf("joined=%t: the late call got %v, and there are %d records; want an error and none", isJoined, err, b.rows())
			}
		})
	}
}
