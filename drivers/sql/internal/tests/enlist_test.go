package tests_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/suites/differential"
)

func TestEnlistedFunctionRunsUntilItCommits(t *testing.T) {
	t.Parallel()
	eachTill(t, func(t *testing.T, x till) {
		t.Helper()
		x.DB.SetMaxOpenConns(1)
		x.want(x.process(), x.rollBack, errInterrupted, 0)
		x.want(x.process(), x.rollBack, errInterrupted, 0)
		x.want(x.process(), x.pay, nil, 1)
		x.want(x.process(), x.mustNotRun, nil, 1)
		x.wantLogged(0)
	})
}

func TestNoEndingAfterAnEnlistedCommitLetsTheFunctionRunAgain(t *testing.T) {
	t.Parallel()
	attemptOf := func(ctx context.Context) *idem.Attempt {
		attempt, _ := idem.FromContext(ctx)
		return attempt
	}
	const retention = 30 * 24 * time.Hour
	for name, c := range map[string]struct {
		end    func(context.Context) error
		policy idem.FailurePolicy
	}{
		"transient failure": {func(context.Context) error { return errInterrupted }, idem.PolicyCache},
		"released decline":  {func(context.Context) error { return errRefused }, idem.PolicyRelease},
		"panic":             {func(context.Context) error { panic("bug") }, idem.PolicyCache},
		"NoEffect":          {func(ctx context.Context) error { return attemptOf(ctx).NoEffect() }, idem.PolicyCache},
		"DoNotRecord":       {func(ctx context.Context) error { return attemptOf(ctx).DoNotRecord() }, idem.PolicyCache},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			eachTill(t, func(t *testing.T, x till) {
				t.Helper()
				op := x.process(idem.WithRetention(retention), idem.WithFailurePolicy(c.policy))
				func() {
					defer func() { _ = recover() }()
					_ = idem.Do(t.Context(), "k", func(ctx context.Context) error { return errors.Join(x.pay(ctx), c.end(ctx)) }, idem.On(op))
				}()
				x.purgeAfter(retention / 2)
				x.purgeAfter(retention/2 - time.Hour)

				x.want(op, x.mustNotRun, idem.ErrResultOmitted, 1)
				x.want(op, x.mustNotRun, idem.ErrResultOmitted, 1)
				x.wantLogged(1, "committed without a result", "key=k", "shared helper")
				x.wantLogged(0, "misused transaction")
			})
		})
	}
}

func TestErrorForACommitWithoutAResultDoesNotClaimSuccess(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.SQLite)
	x.want(x.process(), x.payThen(errInterrupted), errInterrupted, 1)

	err := idem.Do(t.Context(), "k", x.mustNotRun, idem.On(x.process()))
	if !errors.Is(err, idem.ErrResultOmitted) || strings.Contains(err.Error(), "succeeded") {
		t.Errorf("got %v, want ErrResultOmitted with a message that doesn't claim success", err)
	}
}

func TestRetryBehindALeakedTransactionNamesTheCause(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for a timeout of 10 seconds")
	x := openTill(t, testenv.Postgres)
	leaked, err := x.DB.BeginTx(t.Context(), nil)
	testenv.Must(t, err)
	x.want(x.process(), func(ctx context.Context) error {
		return errors.Join(testenv.ErrorOf(x.store.Enlist(ctx, leaked)), errInterrupted)
	}, errInterrupted, 0)

	err = idem.Do(t.Context(), "k", x.mustNotRun, idem.On(x.process()))
	if !errors.Is(err, idem.ErrStore) || !strings.Contains(err.Error(), "may still be open") {
		t.Errorf("got %v, want ErrStore with a hint about the open transaction", err)
	}
	testenv.Must(t, leaked.Rollback())
	x.want(x.process(), x.pay, nil, 1)
}

func TestUnclassifiedErrorAfterEnlistIsNotStoredAsADecline(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.SQLite)
	op := x.process()
	lostReply := errors.New("could not save")
	x.want(op, x.payThen(lostReply), lostReply, 1)
	x.want(op, x.mustNotRun, idem.ErrResultOmitted, 1)
}

func TestSuspendedRunCannotCommitAfterItsSuccessorDid(t *testing.T) {
	t.Parallel()
	eachTill(t, func(t *testing.T, x till) {
		t.Helper()
		resume := x.suspend(func(ctx context.Context, pause func()) error {
			pause()
			tx, err := x.DB.BeginTx(ctx, nil)
			if err != nil {
				return err
			}
			_, _ = x.store.Enlist(ctx, tx) // even ignoring the errors must be safe
			_ = x.addEntry(ctx, tx)
			_ = tx.Commit()
			return nil
		})
		x.want(x.process(), x.pay, nil, 1)

		if err := resume(); !errors.Is(err, idem.ErrLeaseLost) {
			t.Errorf("the suspended call returned %v, want ErrLeaseLost", err)
		}
		x.want(x.process(), x.mustNotRun, nil, 1)
	})
}

func TestRunThatFindsALateCommitInEnlistStoresNoResultOfItsOwn(t *testing.T) {
	t.Parallel()
	eachTill(t, func(t *testing.T, x till) {
		t.Helper()
		resume := x.suspend(func(ctx context.Context, pause func()) error {
			pause()
			return x.pay(ctx)
		})
		x.want(x.process(), func(ctx context.Context) error {
			testenv.Must(t, resume())
			_ = x.pay(ctx)
			return errRefused
		}, idem.ErrLeaseLost, 1)
		x.want(x.process(), x.mustNotRun, idem.ErrResultOmitted, 1)
	})
}

func TestTakeoverWaitsForAnEnlistedTransactionThatIsStillOpen(t *testing.T) {
	t.Parallel()
	for name, g := range map[string]idem.Guarantee{"own transaction": idem.AtLeastOnce, "ExactlyOnce": idem.ExactlyOnce} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			allstores.Each(t, []testenv.Name{testenv.Postgres, testenv.MySQL, testenv.MariaDB}, func(t *testing.T, server testenv.Name) {
				t.Helper()
				x := openTill(t, server)
				resume := x.suspend(func(ctx context.Context, pause func()) error {
					return x.inEnlistedTx(ctx, func(ctx context.Context, tx *sql.Tx) error {
						defer pause()
						return x.addEntry(ctx, tx)
					})
				})
				successor := x.process()
				if g == idem.ExactlyOnce {
					successor = x.payments()
				}

				result := make(chan error, 1)
				go func() { result <- idem.Do(t.Context(), "k", x.mustNotRun, idem.On(successor)) }()
				for waits := false; !waits && len(result) == 0; {
					var err error
					waits, err = differential.HasLockWait(t.Context(), x.DB, server, x.Prefix)
					testenv.Must(t, err)
					time.Sleep(5 * time.Millisecond)
				}
				_ = resume()

				if err := <-result; !errors.Is(err, idem.ErrResultOmitted) {
					t.Errorf("the successor returned %v, want ErrResultOmitted", err)
				}
				x.wantPayments(1)
			})
		})
	}
}

func TestOperationCanSwitchBetweenExactlyOnceAndItsOwnTransaction(t *testing.T) {
	t.Parallel()
	eachTill(t, func(t *testing.T, x till) {
		t.Helper()
		payInIdemsTx := func(ctx context.Context) error {
			tx, _ := idemsql.Tx(ctx)
			return x.addEntry(ctx, tx.Tx)
		}
		x.want(x.process(), x.rollBack, errInterrupted, 0)
		x.want(x.payments(), payInIdemsTx, nil, 1)
		x.want(x.process(), x.mustNotRun, nil, 1)

		// Looking for a mark must not leave one behind.
		seen, _, err := x.payments().Inspect(t.Context(), "k")
		testenv.Must(t, err)
		testenv.Must(t, x.payments().Correct(t.Context(), "k", idem.NotRun(), idem.IfUnchanged(seen)))
		x.want(x.process(), x.payThen(errInterrupted), errInterrupted, 2)
		x.want(x.payments(), x.mustNotRun, idem.ErrResultOmitted, 2)
		x.wantLogged(1, "committed without a result")
		x.wantLogged(1)
	})
}

func TestForgottenOrExpiredKeyCommitsAgainAndItsMarksAreDeleted(t *testing.T) {
	t.Parallel()
	eachTill(t, func(t *testing.T, x till) {
		t.Helper()
		op := x.process()
		x.want(op, x.pay, nil, 1)
		testenv.Must(t, op.Forget(t.Context(), "k"))
		x.want(op, x.pay, nil, 2)
		x.purgeAfter(idem.DefaultRetention + time.Hour)
		x.want(op, x.pay, nil, 3)

		x.purgeAfter(2 * idem.DefaultRetention)
		x.purgeAfter(2 * idem.DefaultRetention)
		testenv.Must(t, allstores.WantRows(x.store.DB(), x.Prefix, 0))
	})
}

func TestRetryLoopMayEnlistAgainUntilItCommits(t *testing.T) {
	t.Parallel()
	eachTill(t, func(t *testing.T, x till) {
		t.Helper()
		x.want(x.process(), func(ctx context.Context) error {
			_ = x.rollBack(ctx)
			testenv.Must(t, x.inEnlistedTx(ctx, func(ctx context.Context, tx *sql.Tx) error {
				return errors.Join(testenv.ErrorOf(x.store.Enlist(ctx, tx)), x.addEntry(ctx, tx))
			}))
			return x.pay(ctx) // as if the reply to the commit had been lost
		}, idem.ErrConfig, 1)
		x.wantLogged(1, "misused transaction", "already committed", "shared helper")
	})
}

func TestSuccessWithAnOpenTransactionIsRolledBackAndNotStored(t *testing.T) {
	t.Parallel()
	eachTill(t, func(t *testing.T, x till) {
		t.Helper()
		tx := make(chan *sql.Tx, 1)
		x.want(x.process(), func(ctx context.Context) error {
			open, err := x.DB.BeginTx(t.Context(), nil)
			testenv.Must(t, err)
			tx <- open
			return errors.Join(testenv.ErrorOf(x.store.Enlist(ctx, open)), x.addEntry(ctx, open))
		}, idem.ErrConfig, 0)

		if err := (<-tx).Commit(); !errors.Is(err, sql.ErrTxDone) {
			t.Errorf("the caller's commit returned %v, want ErrTxDone", err)
		}
		x.want(x.process(), x.pay, nil, 1)
	})
}

func TestJobOfAnEnlistedTransactionRunsOnlyIfItCommits(t *testing.T) {
	t.Parallel()
	eachTill(t, func(t *testing.T, x till) {
		t.Helper()
		var mu sync.Mutex
		var sent []string
		emails := x.operation("emails", x.store, idem.AtLeastOnce)
		send, err := idem.Later(emails, "send", idem.KeyOf(func(name string) string { return name }), func(_ context.Context, name string) error {
			mu.Lock()
			defer mu.Unlock()
			sent = append(sent, name)
			return nil
		})
		testenv.Must(t, err)
		enqueue := func(ctx context.Context, name string, end error) error {
			return x.inEnlistedTx(ctx, func(ctx context.Context, _ *sql.Tx) error { return errors.Join(send(ctx, name), end) })
		}
		wantSent := func(want ...string) {
			t.Helper()
			testenv.Must(t, emails.Drain(t.Context()))
			if slices.Sort(sent); !slices.Equal(sent, want) {
				t.Errorf("sent %q, want %q", sent, want)
			}
		}

		op := x.process()
		for key, fn := range map[string]func(context.Context) error{
			"retried": func(ctx context.Context) error {
				_ = enqueue(ctx, "first try", errInterrupted)
				return enqueue(ctx, "a second try", nil)
			},
			"preview": func(ctx context.Context) error {
				_ = enqueue(ctx, "preview", errInterrupted)
				return nil
			},
			"failed": func(ctx context.Context) error {
				return errors.Join(enqueue(ctx, "before a failure", nil), errInterrupted)
			},
		} {
			_ = idem.Do(t.Context(), key, fn, idem.On(op))
		}
		testenv.Must(t, enqueue(t.Context(), "without a key", nil))
		wantSent("a second try")

		x.execute("UPDATE " + x.Prefix + " SET purge_at = purge_at + 1000000 WHERE purge_at < 0") // SQLite's clock has only milliseconds
		testenv.Must(t, emails.ResumeOnce(t.Context()))
		wantSent("a second try", "before a failure", "without a key")
	})
}

func TestFunctionThatNeverEnlistsIsReportedOnceForEachFunction(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.SQLite)
	op := x.process()
	preview := func(context.Context) error { return nil }
	payWithoutEnlist := func(ctx context.Context) error { return ctx.Err() }
	wrap := func(name string) func(context.Context, string) (int, error) {
		wrapped, err := idem.Wrap(op, name, idem.KeyOf(strings.ToLower), func(context.Context, string) (int, error) { return 0, nil })
		testenv.Must(t, err)
		return wrapped
	}
	quote, refund := wrap("quote"), wrap("refund")

	for range 2 {
		testenv.Must(t, errors.Join(
			idem.Do(t.Context(), newID(), preview, idem.On(op)),
			idem.Do(t.Context(), newID(), payWithoutEnlist, idem.On(op)),
			testenv.ErrorOf(quote(t.Context(), newID())),
			testenv.ErrorOf(refund(t.Context(), newID())),
		))
	}
	x.want(op, func(context.Context) error { return errRefused }, errRefused, 0)

	x.wantLogged(4, "misused transaction", "without enlisting")
	x.wantLogged(1, "refund")
}

func TestNilStoreEnlistsNothingOutsideACallAndIsRefusedInsideOne(t *testing.T) {
	t.Parallel()
	var none *idemsql.Store
	if ctx, err := none.Enlist(t.Context(), nil); err != nil || ctx != t.Context() {
		t.Errorf("got %v and %v, want the same context", ctx, err)
	}

	x := openTill(t, testenv.SQLite)
	x.want(x.process(), func(ctx context.Context) error {
		tx := x.store.DB().MustBeginTx(ctx, nil)
		return testenv.ErrorOf(none.Enlist(x.store.Join(ctx, tx), tx))
	}, idem.ErrConfig, 0)
}

func TestWrappedTransactionMayBeEnlistedTwice(t *testing.T) {
	t.Parallel()
	type wrapper struct{ *sql.Tx }
	x := openTill(t, testenv.SQLite)
	x.want(x.process(), func(ctx context.Context) error {
		tx := wrapper{x.store.DB().MustBeginTx(ctx, nil).Tx}
		for range 2 {
			if _, err := x.store.Enlist(ctx, tx); err != nil {
				return err
			}
		}
		return errors.Join(x.addEntry(ctx, tx.Tx), tx.Commit())
	}, nil, 1)
}
