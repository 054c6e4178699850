package oncall_test

import (
	"bytes"
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/engine"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestSagaContinuesAfterASettledStepOnlyOnceItIsReleased(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s := stalled(t, store, reservePayAndBook)
		for range 2 { // repeating a finding changes nothing
			testenv.Must(t, s.resolve(idem.Succeeded(paid), atPay))
		}
		wantError(t, s.call(), idem.ErrOutcomeUnknown, "")

		testenv.Must(t, s.proceed())
		s.wantEffects("reserve", "pay", "book tr_1")
		wantError(t, s.resolve(idem.Succeeded(paid), atPay), idem.ErrConfig, "the call has ended")
	})
}

func TestSagaCompensatesAfterASettledDecline(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s := stalled(t, store, reservePayAndBook)
		wantError(t, s.resolve(idem.Failed(errors.New("declined")), atPay), idem.ErrConfig, "registered")
		wantError(t, s.resolve(idem.NotRun(), atPay), idem.ErrConfig, "without AtStep")

		testenv.Must(t, s.resolve(idem.Failed(errDeclined), atPay))
		wantError(t, s.proceed(), errDeclined, "")
		s.wantEffects("reserve", "pay", "release")
	})
}

func TestOnlyTheInterruptedStepCanBeSettled(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s := stalled(t, store, reservePayAndBook)
		wantError(t, s.resolve(idem.Succeeded(paid), idem.AtStep("Pay")), idem.ErrConfig, `the interrupted steps are ["pay"]`)
		wantError(t, s.correct(idem.Succeeded(false), idem.AtStep("reserve")), idem.ErrConfig, "already finished")
	})
}

func TestStepCannotBeSettledIfAnotherRanInsideAlongsideOrAfterIt(t *testing.T) {
	t.Parallel()
	for name, run := range map[string]saga{
		"refund": func(ctx context.Context, s *service) (transfer, error) {
			_, err := s.pay(ctx, "pay")
			return transfer{}, errors.Join(err, s.step(ctx, "refund"))
		},
		"second payment": func(ctx context.Context, s *service) (transfer, error) {
			reserved := s.step(ctx, "reserve")
			return transfer{}, errors.Join(reserved, testenv.ErrorOf(s.pay(ctx, "second payment")), testenv.ErrorOf(s.pay(ctx, "pay")))
		},
		"inner": func(ctx context.Context, s *service) (transfer, error) {
			return idem.Step(ctx, "pay", func(ctx context.Context) (transfer, error) { return s.pay(ctx, "inner") })
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEveryStore(t, func(t *testing.T, store driver.Driver) {
				t.Helper()
				wantError(t, stalled(t, store, run).resolve(idem.Succeeded(paid), atPay), idem.ErrConfig, name)
			})
		})
	}
}

func TestStepOnCannotBeSettled(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		ledger := stores.Operation(t, "ledger", allstores.Open(t, testenv.SQLite), idem.ExactlyOnce)
		s := stalled(t, store, func(ctx context.Context, _ *service) (_ transfer, err error) {
			defer func() { err, _ = recover().(error) }()
			return idem.StepOn(ctx, ledger, "pay", func(context.Context) (transfer, error) { panic(errTimeout) })
		})
		wantError(t, s.resolve(idem.Succeeded(paid), atPay), idem.ErrConfig, "is a StepOn")
	})
}

func TestNotRunIsNotAdvisedForAStepOnBesideAnInterruptedPayment(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		ledger := stores.Operation(t, "ledger", allstores.Open(t, testenv.SQLite), idem.ExactlyOnce)
		s := stalled(t, store, func(ctx context.Context, s *service) (_ transfer, err error) {
			defer func() { err, _ = recover().(error) }()
			_, _ = s.pay(ctx, "pay")
			return idem.StepOn(ctx, ledger, "book", func(context.Context) (transfer, error) { panic(errTimeout) })
		})
		wantError(t, s.resolve(idem.Succeeded(paid), idem.AtStep("book")), idem.ErrConfig, "could pay twice")
	})
}

func TestStepCannotBeSettledWhileItsCallRuns(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		var settled error
		_ = start(t, store, func(ctx context.Context, s *service) (transfer, error) {
			sent, err := s.pay(ctx, "pay")
			settled = s.resolve(idem.Succeeded(paid), atPay)
			return sent, err
		}).call()
		wantError(t, settled, idem.ErrInProgress, "")
	})
}

func TestFindingIsRefusedIfTheCallRanAgainSinceItWasInspected(t *testing.T) {
	t.Parallel()
	onEveryStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		s := stalled(t, store, reservePayAndBook)
		seen, _, err := s.Inspect(t.Context(), annsPayout.key(), inPayOut)
		testenv.Must(t, err)
		wantError(t, s.proceed(), errTimeout, "")
		wantError(t, s.resolve(idem.Succeeded(paid), atPay, idem.IfUnchanged(seen)), idem.ErrConfig, "changed")
	})
}

func TestUnusableOutcomeStopsEvenACarelessSagaUntilItIsCorrected(t *testing.T) {
	t.Parallel()
	refundsAfterAnyError := func(ctx context.Context, s *service) (transfer, error) {
		sent, err := s.pay(ctx, "pay")
		if err != nil && !errors.Is(err, errTimeout) {
			return transfer{}, errors.Join(err, s.step(ctx, "refund"))
		}
		return sent, err
	}
	success := func(result string) admin.StepFinding {
		f, err := admin.FoundStepSuccess("pay", []byte(result))
		testenv.Must(t, err)
		return f
	}
	for name, wrong := range map[string]admin.StepFinding{
		"missing field":  success(`{"Cents":500}`),
		"other type":     success(`"tr_1"`),
		"misnamed error": admin.FoundStepFailure("pay", "decline", "no"),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEveryStore(t, func(t *testing.T, store driver.Driver) {
				t.Helper()
				s := stalled(t, store, refundsAfterAnyError)
				operator := admin.New(store, func(context.Context, admin.Change) {})
				testenv.Must(t, operator.ResolveStep(t.Context(), s.record(), wrong, admin.Reason{Who: "bo", Why: "asked the bank"}))
				wantError(t, s.proceed(), idem.ErrOutcomeUnknown, "cannot use the outcome")
				s.wantEffects("pay")

				wantError(t, s.resolve(idem.Succeeded(paid), atPay), idem.ErrConfig, "already has another outcome")
				err := s.correct(idem.Succeeded(paid), atPay)
				if name == "misnamed error" { // a job or a nested call might have refunded
					wantError(t, err, idem.ErrConfig, "may have acted")
					return
				}
				testenv.Must(t, err)
				testenv.Must(t, s.proceed())
				s.wantEffects("pay")
			})
		})
	}
}

func TestAtStepEncryptsTheResultAndRecognizesARepeat(t *testing.T) {
	t.Parallel()
	ring, err := aead.New(aead.Key{ID: "1", Secret: bytes.Repeat([]byte{7}, 32)})
	testenv.Must(t, err)
	s := stalled(t, stores.Memory(t), reservePayAndBook, idem.WithTransforms(ring))
	for range 2 {
		testenv.Must(t, s.resolve(idem.Succeeded(paid), atPay))
	}
	if step := s.record().SettledStep; step == nil || !step.Outcome.Transformed {
		t.Errorf("the settled step is %+v, want an encrypted one", step)
	}
	testenv.Must(t, s.proceed())
	s.wantEffects("reserve", "pay", "book tr_1")
}

func TestOnlyResolveAndCorrectAcceptAtStep(t *testing.T) {
	t.Parallel()
	s := stalled(t, stores.Memory(t), reservePayAndBook)
	_, _, inspected := s.Inspect(t.Context(), annsPayout.key(), inPayOut, atPay)
	_, wrapped := idem.Wrap(s.Operation, "other", idem.KeyOf(strings.Clone), func(context.Context, string) (int, error) { return 0, nil }, atPay)
	for _, err := range []error{
		inspected, wrapped,
		s.Forget(t.Context(), annsPayout.key(), inPayOut, atPay),
		idem.Do(t.Context(), "other", func(context.Context) error { return nil }, idem.On(s.Operation), atPay),
	} {
		wantError(t, err, idem.ErrConfig, "AtStep applies only to Resolve and Correct")
	}
}

func TestResumeFinishesASagaWhoseStepWasSettledAfterItsRerunWindow(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := start(t, stores.Memory(t), reservePayAndBook, idem.WithRerunWindow(time.Hour))
		wantError(t, s.call(), errTimeout, "")
		time.Sleep(2 * time.Hour)
		testenv.Must(t, s.ResumeOnce(t.Context()))
		testenv.Must(t, s.resolve(idem.Succeeded(paid), atPay))

		time.Sleep(7 * 24 * time.Hour) // the step now lasts as long as its call
		testenv.Must(t, s.resolve(idem.NotRun()))
		testenv.Must(t, s.ResumeOnce(t.Context()))
		s.wantEffects("reserve", "pay", "book tr_1")
	})
}

func TestResumedRunsErrorIsShownUntilTheCallEndsOrIsForgotten(t *testing.T) {
	t.Parallel()
	for name, end := range map[string]func(*service) error{
		"forgotten": func(s *service) error { return s.Forget(s.t.Context(), annsPayout.key(), inPayOut) },
		"resolved":  func(s *service) error { return s.resolve(idem.Succeeded(paid)) },
		"resumed": func(s *service) error {
			s.bankErr = nil
			return errors.Join(s.resolve(idem.NotRun()), s.ResumeOnce(s.t.Context()))
		},
		"deleted by an operator": func(s *service) error {
			return admin.New(s.store, func(context.Context, admin.Change) {}).Forget(s.t.Context(), s.record(), admin.Reason{Who: "bo", Why: "erasure"})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onEveryStore(t, func(t *testing.T, store driver.Driver) {
				t.Helper()
				s := stalled(t, store, reservePayAndBook)
				testenv.Must(t, errors.Join(s.resolve(idem.NotRun()), s.ResumeOnce(t.Context())))
				r := s.record()
				if r.LastError == nil || r.LastError.Failure != errTimeout.Error() {
					t.Fatalf("the last error is %+v, want %v", r.LastError, errTimeout)
				}

				testenv.Must(t, end(s))
				if left, err := engine.Inspect(t.Context(), store, engine.LastFailureKey(r.Stored)); err != nil || len(left.Record.Outcome) > 0 {
					t.Errorf("got %+v, %v, want no last error in the store", left, err)
				}
			})
		})
	}
}

func TestLastErrorOfACallThatItsClientFinishedExpiresWithinTwoDays(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := stalled(t, stores.Memory(t), reservePayAndBook, idem.WithoutErrorText())
		testenv.Must(t, errors.Join(s.resolve(idem.NotRun()), s.ResumeOnce(t.Context())))
		r := s.record()
		if r.LastError == nil || r.LastError.Failure != "" {
			t.Errorf("the last error is %+v, want one without its message", r.LastError)
		}
		s.bankErr = nil
		testenv.Must(t, s.call())

		time.Sleep(49 * time.Hour)
		if left, err := engine.Inspect(t.Context(), s.store, engine.LastFailureKey(r.Stored)); err != nil || left.Found {
			t.Errorf("got %+v, %v, want no last error in the store", left, err)
		}
	})
}

func TestOptionalFieldDoesNotMakeUpForAMissingOne(t *testing.T) {
	t.Parallel()
	type receipt struct {
		ID  string `json:"id"`
		Fee int    `json:"feeCents,omitempty"`
	}
	for result, isUsable := range map[string]bool{
		`{"feeCents":0}`: false, `{"Fee":0}`: false, `{"feeCents":7}`: false,
		`{"id":"tr_1"}`: true, `{"id":"tr_1","feeCents":0}`: true, `{"ID":"tr_1","Fee":0}`: true, `{"ID":"tr_1","Fee":7}`: true,
	} {
		s := stalled(t, stores.Memory(t), func(ctx context.Context, s *service) (transfer, error) {
			sent, err := idem.Step(ctx, "pay", func(context.Context) (*receipt, error) { return nil, s.note("pay") })
			if err != nil {
				return transfer{}, err
			}
			return transfer{}, s.step(ctx, "book "+sent.ID)
		})
		found, err := admin.FoundStepSuccess("pay", []byte(result))
		testenv.Must(t, err)
		operator := admin.New(s.store, func(context.Context, admin.Change) {})
		testenv.Must(t, operator.ResolveStep(t.Context(), s.record(), found, admin.Reason{Who: "bo", Why: "asked the bank"}))
		if err := s.proceed(); (err == nil) != isUsable {
			t.Errorf("%s: the call returned %v after the effects %q", result, err, s.effects)
		}
	}
}

func TestOperatorDeletesTheLastErrorOfACallWithALongScope(t *testing.T) {
	t.Parallel()
	store := stores.Memory(t)
	op := stores.Operation(t, "payouts", store, idem.AtLeastOnce)
	payOut, err := idem.Wrap(op, "pay out", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (int, error) {
		return 0, errors.Join(testenv.ErrorOf(idem.Step(ctx, "reserve", func(context.Context) (bool, error) { return true, nil })), errTimeout)
	}, idem.Resumable(), idem.WithScope(strings.Repeat("x", 250)))
	testenv.Must(t, err)
	wantError(t, testenv.ErrorOf(payOut(t.Context(), "p7")), errTimeout, "")

	operator, why := admin.New(store, func(context.Context, admin.Change) {}), admin.Reason{Who: "bo", Why: "erasure"}
	listed, err := operator.List(t.Context(), admin.ListParams{Key: "p7"})
	testenv.Must(t, err)
	testenv.Must(t, operator.Resolve(t.Context(), listed.Records[0], admin.FoundNotRun(), why))
	testenv.Must(t, op.ResumeOnce(t.Context()))
	r, err := operator.Show(t.Context(), listed.Records[0].Stored)
	if err != nil || r.LastError == nil {
		t.Fatalf("got %+v, %v, want a record with a last error", r, err)
	}

	testenv.Must(t, operator.Forget(t.Context(), r, why))
	if left, err := engine.Inspect(t.Context(), store, engine.LastFailureKey(r.Stored)); err != nil || len(left.Record.Outcome) > 0 {
		t.Errorf("got %+v, %v, want no last error in the store", left, err)
	}
}
