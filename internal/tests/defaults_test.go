package tests_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

// countingHazards returns an operation, and the number of its hazards so far.
func countingHazards(t *testing.T, alias idem.Alias, store driver.Driver, g idem.Guarantee, opts ...idem.OperationOption) (*idem.Operation, *atomic.Int64) {
	t.Helper()
	hazards := new(atomic.Int64)
	count := idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		if n.Kind == idem.NoticeHazard {
			hazards.Add(1)
		}
	}})
	return stores.Operation(t, alias, store, g, append(opts, count)...), hazards
}

func wantRefusal(t *testing.T, err error, remedies ...string) {
	t.Helper()
	if !errors.Is(err, idem.ErrConfig) {
		t.Fatalf("got %v, want ErrConfig", err)
	}
	t.Log(err)
	for _, text := range remedies {
		if !strings.Contains(err.Error(), text) {
			t.Errorf("got %q, want it to name %s", err, text)
		}
	}
}

func underEachGuarantee(t *testing.T, test func(t *testing.T, store driver.Driver, g idem.Guarantee)) {
	t.Helper()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		t.Run(g.String(), func(t *testing.T) {
			t.Parallel()
			test(t, allstores.Open(t, testenv.SQLite), g)
		})
	}
}

func TestOnlyDeclaredFailuresAreStored(t *testing.T) {
	t.Parallel()
	errClassified, errOfCopy, errOfCall := errors.New("classified"), errors.New("of the copy"), errors.New("of the call")
	permanent := func(target error) idem.Option {
		return idem.WithClassifier(func(err error) idem.FailureKind {
			if errors.Is(err, target) {
				return idem.KindDomain
			}
			return idem.KindUnknown
		})
	}

	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		op, err := memoryOperation(t, g, permanent(errClassified), idem.ReplayableSentinel("declined", errDeclined)).With(permanent(errOfCopy))
		testenv.Must(t, err)

		for failure, want := range map[error]bool{
			errClassified: true, errOfCopy: true, errOfCall: true, errDeclined: true, idem.Permanent(io.EOF): true, errors.New("unknown"): false,
		} {
			fail := func(context.Context) (int, error) { return 0, failure }
			inStep := func(ctx context.Context) (int, error) { return idem.Step(ctx, "charge", fail) }
			for where, fn := range map[string]func(context.Context) (int, error){"function": fail, "step": inStep} {
				res, _ := idem.ExecuteResult(t.Context(), where+failure.Error(), fn, idem.On(op), permanent(errOfCall))
				if res.Recorded != want {
					t.Errorf("%v: %q of a %s is stored: %v, want %v", g, failure, where, res.Recorded, want)
				}
			}
		}
	}
}

func TestResultWithARenamedFieldIsRefused(t *testing.T) {
	t.Parallel()
	type before struct{ Cents int }
	type after struct{ Amount int }
	underEachGuarantee(t, func(t *testing.T, store driver.Driver, g idem.Guarantee) {
		t.Helper()
		op := operationOn(t, store, g, idem.WithTypeName[before]("receipt"), idem.WithTypeName[after]("receipt"))
		_, err := idem.Execute(t.Context(), "k", func(context.Context) (before, error) { return before{500}, nil }, idem.On(op))
		testenv.Must(t, err)
		if got, err := idem.Execute(t.Context(), "k", func(context.Context) (after, error) { return after{}, nil }, idem.On(op)); !errors.Is(err, idem.ErrUnreadable) {
			t.Errorf("got %+v, %v; want ErrUnreadable", got, err)
		}
	})
}

func TestDeadLetterKeepsItsInput(t *testing.T) {
	t.Parallel()
	place := allstores.NewPlace(t, testenv.SQLite)
	events := operationOn(t, place.Open(t).Driver, idem.AtLeastOnce)
	announce, err := idem.Later(events, "announce", idem.KeyOf(func(string) string { return "k" }), func(context.Context, string) error {
		return idem.Permanent(errDeclined)
	})
	testenv.Must(t, err)
	testenv.Must(t, announce(t.Context(), "the text of the event"))
	testenv.Must(t, events.Drain(t.Context()))
	if !place.Contains(t, []byte("the text of the event")) {
		t.Error("the store lacks the dead letter's input")
	}
}

func TestUndeclaredFailureDoesNotEndAJob(t *testing.T) {
	t.Parallel()
	events := memoryOperation(t, idem.AtLeastOnce)
	publish, err := idem.Later(events, "publish", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		return errors.New("the broker is down")
	})
	testenv.Must(t, err)
	testenv.Must(t, publish(t.Context(), "order-7"))
	testenv.Must(t, events.Drain(t.Context()))

	record, found, err := events.Inspect(t.Context(), "order-7", idem.WithScope("publish"))
	if err != nil || !found || record.Attempt != 1 || record.Recorded {
		t.Errorf("got %+v, %v, want a record without an outcome after one run", record, err)
	}
}

func TestAddingOrRemovingWithUniqueKeysKeepsAllRecords(t *testing.T) {
	t.Parallel()
	underEachGuarantee(t, func(t *testing.T, store driver.Driver, g idem.Guarantee) {
		t.Helper()
		plain, unique := operationOn(t, store, g), operationOn(t, store, g, idem.WithUniqueKeys())
		for key, ops := range map[string][]*idem.Operation{"added": {plain, unique}, "removed": {unique, plain}} {
			runs := 0
			for _, op := range ops {
				got, err := idem.Execute(t.Context(), key, func(context.Context) (int, error) { runs++; return runs, nil },
					idem.On(op), idem.WithScope("ann"), idem.WithFingerprint(500))
				if got != 1 || err != nil {
					t.Errorf("%s: got %d, %v; want the result of the first run", key, got, err)
				}
			}
		}
	})
}

func TestNestedCallThatSharesItsKeyIsRefused(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		option  idem.ExecuteOption
		key     func(tenant string) string
		refused bool
	}{
		"shared":         {idem.WithWait(0), func(string) string { return "1001" }, true},
		"WithOuterScope": {idem.WithOuterScope(), func(string) string { return "1001" }, false},
		"JoinKey":        {idem.WithWait(0), func(tenant string) string { return idem.JoinKey(tenant, "1001") }, false},
		"WithUniqueKeys": {idem.WithUniqueKeys(), func(tenant string) string { return "order of " + tenant }, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			underEachGuarantee(t, func(t *testing.T, store driver.Driver, g idem.Guarantee) {
				t.Helper()
				requests := memoryOperation(t, idem.AtLeastOnce)
				orders, hazards := countingHazards(t, "orders", store, g)
				effects := 0
				for _, tenant := range []string{"ann", "bob", "ann"} {
					res, err := idem.ExecuteResult(t.Context(), "request", func(ctx context.Context) (string, error) {
						return idem.Execute(ctx, tt.key(tenant), func(context.Context) (string, error) { effects++; return tenant, nil }, idem.On(orders), tt.option)
					}, idem.On(requests), idem.WithScope(tenant))

					if !tt.refused {
						if res.Value != tenant || err != nil {
							t.Errorf("%s got %q, %v", tenant, res.Value, err)
						}
						continue
					}
					wantRefusal(t, err, "has no scope", "WithUniqueKeys", "protect-a-function.md#calls-inside-a-handler")
					if res.Recorded {
						t.Error("the refusal is stored, so the corrected program cannot answer the request")
					}
				}
				if tt.refused && (effects != 0 || hazards.Load() != 1) || !tt.refused && (effects != 2 || hazards.Load() != 0) {
					t.Errorf("got %d effects and %d hazards; want 0 and 1 after a refusal, otherwise 2 and 0", effects, hazards.Load())
				}
			})
		})
	}
}

func TestJobThatSharesItsKeyIsRefused(t *testing.T) {
	t.Parallel()
	store := allstores.Open(t, testenv.SQLite)
	payments, _ := countingHazards(t, "payments", store, idem.ExactlyOnce)
	var published atomic.Int64
	pay := func(opts ...idem.WrapOption) (hazards int64, _ error) {
		events, reported := countingHazards(t, "events", store, idem.AtLeastOnce)
		announce, err := idem.Later(events, "announce", idem.KeyOf(func(id int) int { return id }), func(context.Context, int) error {
			published.Add(1)
			return nil
		}, opts...)
		testenv.Must(t, err)
		err = idem.Do(t.Context(), "request", func(ctx context.Context) error { return announce(ctx, 1001) }, idem.On(payments), idem.WithScope("ann"))
		testenv.Must(t, events.Drain(t.Context()))
		return reported.Load(), err
	}

	_, err := pay()
	wantRefusal(t, err, "has no scope", "WithUniqueKeys", "protect-a-function.md#calls-inside-a-handler")
	if published.Load() != 0 {
		t.Errorf("got %d events before the refusal, want 0", published.Load())
	}
	if hazards, err := pay(idem.WithUniqueKeys()); err != nil || hazards != 0 || published.Load() != 1 {
		t.Errorf("the corrected program: got %v, %d hazards and %d events; want one event", err, hazards, published.Load())
	}
}

func TestCallsThatIdemNestsItselfNeedNoScope(t *testing.T) {
	t.Parallel()
	underEachGuarantee(t, func(t *testing.T, store driver.Driver, g idem.Guarantee) {
		t.Helper()
		payments, hazards := countingHazards(t, "payments", store, g)
		ledger, ofLedger := countingHazards(t, "ledger", store, idem.ExactlyOnce)
		one := func(context.Context) (int, error) { return 1, nil }
		err := idem.Do(t.Context(), "request", func(ctx context.Context) error {
			_, stepErr := idem.Step(ctx, "charge", one)
			_, bookErr := idem.StepOn(ctx, ledger, "book", one)
			return errors.Join(stepErr, bookErr)
		}, idem.On(payments), idem.WithScope("ann"))
		if n := hazards.Load() + ofLedger.Load(); err != nil || n != 0 {
			t.Errorf("got %v and %d hazards, want neither", err, n)
		}
	})
}

func TestReconcilerWithoutADelayIsRefused(t *testing.T) {
	t.Parallel()
	reconcile := idem.WithReconcile(func(context.Context, string) (idem.Outcome, error) { return idem.NotRun(), nil })
	effects := 0
	charge := func(context.Context, string) (int, error) { effects++; return effects, nil }
	op := memoryOperation(t, idem.AtMostOnce)

	for name, program := range map[string]func(a, b idem.Option) error{
		"New": func(a, b idem.Option) error {
			_, err := idem.New("payments", stores.Memory(t), idem.AtMostOnce, a, b)
			return err
		},
		"With": func(a, b idem.Option) error {
			_, err := op.With(a, b)
			return err
		},
		"Wrap": func(a, b idem.Option) error {
			_, err := idem.Wrap(op, "charge", idem.KeyOf(strings.Clone), charge, a, b)
			return err
		},
		"Execute": func(a, b idem.Option) error {
			_, err := idem.Execute(t.Context(), "k", func(ctx context.Context) (int, error) { return charge(ctx, "k") }, idem.On(op), a, b)
			return err
		},
	} {
		effects = 0
		wantRefusal(t, program(reconcile, idem.WithWait(0)), "WithReconcileAfter")
		wantRefusal(t, program(idem.WithWait(0), reconcile), "WithReconcileAfter")
		if effects != 0 {
			t.Errorf("%s: got %d effects before the refusal, want 0", name, effects)
		}
		if err := errors.Join(program(reconcile, idem.WithReconcileAfter(time.Minute)), program(idem.WithReconcileAfter(0), reconcile)); err != nil {
			t.Errorf("%s: the corrected program: %v", name, err)
		}
	}
}

func TestMiddlewareMustDecideAboutItsPrincipal(t *testing.T) {
	t.Parallel()
	underEachGuarantee(t, func(t *testing.T, store driver.Driver, g idem.Guarantee) {
		t.Helper()
		op, err := operationOn(t, store, g).With(idem.WithRetention(time.Hour))
		testenv.Must(t, err)
		_, err = idemhttp.New(op)
		wantRefusal(t, err, "idemhttp.WithPrincipal", "idemhttp.WithoutPrincipal")
		_, err = idemhttp.StatusHandler(op, "POST /payments")
		wantRefusal(t, err, "idemhttp.WithPrincipal")

		for _, decided := range []idemhttp.Option{
			idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil }),
			idemhttp.WithoutPrincipal(),
			idemhttp.WithWebhook(idemhttp.KeyFromHeader("Webhook-Id")),
		} {
			if _, err := idemhttp.New(op, decided); err != nil {
				t.Errorf("the corrected program: %v", err)
			}
		}
	})
}

func TestRefusalUndoesNothingAndTheCorrectedProgramGoesOn(t *testing.T) {
	t.Parallel()
	for g, want := range map[idem.Guarantee]error{idem.AtLeastOnce: nil, idem.AtMostOnce: idem.ErrOutcomeUnknown} {
		store := stores.Memory(t)
		requests, _ := countingHazards(t, "requests", store, g)
		orders, _ := countingHazards(t, "orders", store, idem.AtLeastOnce)
		charges := 0
		pay := func(opts ...idem.ExecuteOption) error {
			return idem.Do(t.Context(), "request", func(ctx context.Context) error {
				_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { charges++; return charges, nil })
				testenv.Must(t, err)
				return idem.Permanent(idem.Do(ctx, "1001", func(context.Context) error { return nil }, append(opts, idem.On(orders))...))
			}, idem.On(requests), idem.WithScope("ann"))
		}

		wantRefusal(t, pay())
		if err := pay(idem.WithOuterScope()); !errors.Is(err, want) || charges != 1 {
			t.Errorf("%v: the corrected program got %v after %d charges, want %v after one", g, err, charges, want)
		}
	}
}

func TestRefusalInACallOfLaterDoesNotEndThatCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		events, _ := countingHazards(t, "events", stores.Memory(t), idem.AtLeastOnce)
		var refusals atomic.Int64
		sent := make(chan string, 1)
		announce, err := idem.Later(events, "announce", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) error {
			if refusals.Load() == 2 { // the program has been corrected
				ctx = idem.ContextWithPurpose(ctx, "broker")
			}
			key, err := enlist.OutgoingKey(ctx)
			if err != nil {
				refusals.Add(1)
				return idem.Permanent(err)
			}
			sent <- key
			return nil
		})
		testenv.Must(t, err)
		testenv.Must(t, announce(t.Context(), "1001"))

		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		_ = events.Resume(ctx)
		if len(sent) != 1 || refusals.Load() != 2 {
			t.Errorf("got %d events after %d refusals, want one after two", len(sent), refusals.Load())
		}
	})
}

func TestReplayedFailureOfANestedCallIsStoredOnlyIfItIsRegistered(t *testing.T) {
	t.Parallel()
	named := idem.ReplayableSentinel("declined", errDeclined)
	for failure, want := range map[error]bool{errDeclined: true, idem.Permanent(io.EOF): false} {
		orders, requests := memoryOperation(t, idem.AtLeastOnce, named), memoryOperation(t, idem.AtLeastOnce, named)
		order := func(ctx context.Context) (int, error) {
			return idem.Execute(ctx, "1001", func(context.Context) (int, error) { return 0, failure }, idem.On(orders))
		}
		first, _ := idem.ExecuteResult(t.Context(), "first", order, idem.On(requests))
		second, _ := idem.ExecuteResult(t.Context(), "second", order, idem.On(requests))
		if !first.Recorded || second.Recorded != want {
			t.Errorf("%v is stored: %v, and its replay: %v; want true and %v", failure, first.Recorded, second.Recorded, want)
		}
	}
}

func TestResumeOnceInAHandlerDoesNotWorkForItsPrincipal(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		store := stores.Memory(t)
		events, hazards := countingHazards(t, "events", store, idem.AtLeastOnce)
		sent, failure := 0, errBrokerDown
		publish, err := idem.Later(events, "publish", idem.KeyOf(strings.Clone), func(ctx context.Context, event string) error {
			return idem.Do(ctx, "mail "+event, func(context.Context) error {
				if failure == nil {
					sent++
				}
				return failure
			}, idem.On(events))
		})
		testenv.Must(t, errors.Join(err, publish(t.Context(), "13"), events.Drain(t.Context())))

		failure = nil
		time.Sleep(time.Hour)
		testenv.Must(t, idem.Do(t.Context(), "tick", events.ResumeOnce, idem.On(events), idem.WithScope("scheduler")))
		if sent != 1 || hazards.Load() != 0 {
			t.Errorf("got %d events and %d hazards, want 1 and 0", sent, hazards.Load())
		}
	})
}

func TestResumedJobInheritsNoScopeFromTheCallerOfResumeOnce(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		events, _ := countingHazards(t, "events", stores.Memory(t), idem.AtLeastOnce)
		var charged charge
		failure := errBrokerDown
		pay, err := idem.Later(events, "pay", idem.KeyOf(strings.Clone), func(ctx context.Context, order string) error {
			_, err := idem.Execute(ctx, order, charged.Run, idem.On(events), idem.WithOuterScope())
			return errors.Join(err, failure)
		}, idem.WithScope("acme"))
		testenv.Must(t, errors.Join(err, pay(t.Context(), "13"), events.Drain(t.Context())))

		failure = nil
		time.Sleep(time.Hour)
		testenv.Must(t, idem.Do(t.Context(), "tick", events.ResumeOnce, idem.On(events), idem.WithScope("scheduler")))
		job, _, err := events.Inspect(t.Context(), "13", idem.WithScope("pay"), idem.WithScope("acme"))
		if err != nil || !job.Recorded || charged.Runs.Load() != 1 {
			t.Errorf("got %+v, %v and %d charges, want a finished job and one charge", job, err, charged.Runs.Load())
		}
	})
}

func TestRandomKeyIsAllowedOnlyAfterTheCommit(t *testing.T) {
	t.Parallel()
	underEachGuarantee(t, func(t *testing.T, store driver.Driver, g idem.Guarantee) {
		t.Helper()
		op, _ := countingHazards(t, "orders", store, g)
		var refusal error
		testenv.Must(t, idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
			return idem.AfterCommit(ctx, func(ctx context.Context) { _, refusal = enlist.OutgoingKey(ctx) })
		}, idem.On(op)))

		if repeats := g == idem.AtLeastOnce; (refusal != nil) != repeats { // without a transaction, AfterCommit does not wait
			t.Errorf("got %v, want a refusal: %v", refusal, repeats)
		}
	})
}

func TestViolatedDeferredConstraintIsNoFailureOfTheStore(t *testing.T) {
	t.Parallel()
	store, db := allstores.SQL(t, testenv.Postgres)
	seats := testenv.UniqueName()
	db.MustExec("CREATE TABLE " + seats + " (id integer UNIQUE DEFERRABLE INITIALLY DEFERRED)")
	defer db.MustExec("DROP TABLE " + seats)

	err := idem.Do(t.Context(), "order-7", func(ctx context.Context) error {
		tx, _ := idemsql.Tx(ctx)
		return testenv.ErrorOf(tx.ExecContext(ctx, "INSERT INTO "+seats+" VALUES (7), (7)"))
	}, idem.On(operationOn(t, store, idem.ExactlyOnce)))
	if err == nil || errors.Is(err, idem.ErrStore) {
		t.Errorf("got %v, want the error of the database", err)
	}
}
