package tests_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestJobStopsAtAStoredDeclineOnlyIfItDidNothingElse(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		payment := deploy(t, store, newBank(decliningOrders).charge())
		funds := stores.Operation(t, "funds", store, idem.AtLeastOnce)
		reserve := func(ctx context.Context) error { return idem.Do(ctx, "order-7", returning(nil), idem.On(funds)) }
		converting := func(convert func(error) error) function {
			return func(ctx context.Context) error { return convert(payment.calling(ctx)) }
		}
		for name, c := range map[string]struct {
			job   function
			stops bool
		}{
			"returned":         {payment.calling, true},
			"wrapped":          {converting(func(err error) error { return fmt.Errorf("renewal: %w", err) }), true},
			"marked transient": {converting(idem.Transient), false},
			"joined":           {converting(func(err error) error { return errors.Join(err, errTimeout) }), false},
			"saga with a step": {inOrder(step("reserve", returning(nil)), payment.calling), false},
			"saga with a call": {inOrder(reserve, payment.calling), false},
		} {
			runs := 0
			jobs := enqueue(t, store, name, func(ctx context.Context) error {
				runs++
				return c.job(ctx)
			})
			resumeAll(t, 10*time.Minute, 20*time.Minute, jobs)
			if stopped := runs == 1; stopped != c.stops {
				t.Errorf("%s: the job ran %d times", name, runs)
			}
		}
	})
}

// resend sends the dead letter from enqueue again, and runs it.
func resend(t *testing.T, jobs *idem.Operation, key string) {
	t.Helper()
	tools := admin.New(jobs.Driver(), func(context.Context, admin.Change) {})
	letter, err := tools.Show(t.Context(), admin.KeyOf(admin.Name{Operation: "jobs", Scopes: []string{key, "idem.Later"}, Key: key}))
	testenv.Must(t, err)
	testenv.Must(t, tools.Retry(t.Context(), letter, admin.Reason{Who: "test", Why: "the cause is fixed"}))
	testenv.Must(t, jobs.ResumeOnce(t.Context()))
}

func TestDeadLetterKeepsItsNestedResults(t *testing.T) {
	t.Parallel()
	onEachStore(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		charges := stores.Operation(t, "charges", store, idem.AtLeastOnce)
		purger, _ := driver.As[driver.Purger](store)
		for _, name := range []string{"failed in its first run", "reached by the last run", "reached only by an earlier run"} {
			b := newBank(healthy)
			charge := func(ctx context.Context) error { return idem.Do(ctx, name, b.request, idem.On(charges)) }
			failing := inOrder(charge, returning(errSoldOut))
			if name == "reached only by an earlier run" {
				failing = returning(errSoldOut)
			}

			job := inOrder(charge, returning(errTimeout))
			if name == "failed in its first run" {
				job = failing
			}
			jobs := enqueue(t, store, name, func(ctx context.Context) error { return job(ctx) })
			job = failing
			resumeAll(t, time.Minute, 2*time.Minute, jobs)

			isDone := false
			for _, job = range []function{failing, inOrder(charge, func(context.Context) error { isDone = true; return nil })} {
				time.Sleep(30 * day)
				testenv.Must(t, testenv.ErrorOf(purger.Purge(t.Context(), driver.PurgeParams{Limit: 100})))
				resend(t, jobs, name)
			}
			if !isDone || b.payments != 1 {
				t.Errorf("%s: the job made %d payments, and finished: %v", name, b.payments, isDone)
			}
		}
	})
}

// withoutStepKeys is a complete driver that leaves [driver.Step.Key] empty until it's repaired.
type withoutStepKeys struct {
	wrapper

	isRepaired bool
}

func (d *withoutStepKeys) Steps(ctx context.Context, p driver.StepsParams) (driver.StepsResult, error) {
	keeper, _ := driver.As[driver.StepKeeper](d.Driver)
	res, err := keeper.Steps(ctx, p)
	for i := range res.Steps {
		if !d.isRepaired {
			res.Steps[i].Key = driver.Key{}
		}
	}
	return res, err
}

func TestDeadLetterRepeatsNoNestedCallIfTheDriverOmitsStepKeys(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		firstRun, lastRun string // "charge" if the run makes the nested call
		resentAfter       time.Duration
		keepsWaiting      bool // instead of becoming a dead letter
		isRefused         bool
	}{
		"within two days":                {"charge", "charge", 30 * time.Hour, false, false},
		"later":                          {"charge", "charge", 30 * day, false, true},
		"reached only by an earlier run": {"charge", "", 5 * day, true, false},
		"never reached":                  {"", "", 30 * day, false, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			onMemory(t, func(t *testing.T, complete driver.Driver) {
				t.Helper()
				store, b := &withoutStepKeys{wrapper: wrapper{complete}}, newBank(healthy)
				charges := stores.Operation(t, "charges", store, idem.AtLeastOnce)
				var chargeErr error
				runs := map[string]function{"": returning(nil), "charge": func(ctx context.Context) error {
					chargeErr = idem.Do(ctx, "order-7", b.request, idem.On(charges))
					return chargeErr
				}}

				job := inOrder(runs[c.firstRun], returning(errTimeout))
				jobs := enqueue(t, store, "ship", func(ctx context.Context) error { return job(ctx) })
				job = inOrder(runs[c.lastRun], returning(errSoldOut))
				resumeAll(t, time.Minute, 2*time.Minute, jobs)

				time.Sleep(c.resentAfter)
				isDone := false
				job = inOrder(runs["charge"], func(context.Context) error { isDone = true; return nil })
				if c.keepsWaiting {
					testenv.Must(t, jobs.ResumeOnce(t.Context()))
				} else {
					resend(t, jobs, "ship")
				}
				if c.isRefused {
					testenv.WantMessage(t, chargeErr, "driver.Step.Key")
				}

				store.isRepaired = true
				resumeAll(t, time.Hour, 2*time.Hour, jobs)
				if b.payments != 1 || !isDone {
					t.Errorf("the job made %d payments, and its last call returned %v", b.payments, chargeErr)
				}
			})
		})
	}
}

func TestJobDoesNotStopAtADeclineInsideANestedSaga(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		payment := deploy(t, store, newBank(decliningOrders).charge())
		sagas := stores.Operation(t, "sagas", store, idem.AtLeastOnce)
		reserve, isReleased := step("reserve", returning(nil)), false
		saga := inOrder(reserve, payment.calling)
		jobs := enqueue(t, store, "order", func(ctx context.Context) error { return idem.Do(ctx, "order-7", saga, idem.On(sagas)) })

		saga = inOrder(reserve, ignoringError(payment.calling), step("release", func(context.Context) error {
			isReleased = true
			return nil
		}))
		resumeAll(t, 10*time.Minute, 20*time.Minute, jobs)
		if !isReleased {
			t.Error("the job ended with its funds reserved")
		}
	})
}

func TestJobDoesNotStopAtADeclineThatIsMeantToExpire(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		cards := newBank(decliningOrders)
		payment := deploy(t, store, cards.charge(), idem.WithFailureRetention(2*day))
		jobs := enqueue(t, store, "renewal", payment.calling)
		cards.set(healthy)
		resumeAll(t, 6*time.Hour, 3*day, jobs)
		cards.wantPayments(t, 1)
	})
}

// refusingCopies fails to store the copies of nested outcomes while isDown is set.
type refusingCopies struct {
	wrapper

	isDown atomic.Bool
}

func (s *refusingCopies) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	if strings.HasPrefix(p.Key.ID, "nested-") && s.isDown.Load() {
		return driver.ClaimResult{}, errTimeout
	}
	return s.Driver.Claim(ctx, p)
}

func TestJobBecomesNoDeadLetterUntilItsNestedResultsAreKept(t *testing.T) {
	t.Parallel()
	for _, isDown := range []bool{false, true} {
		t.Run(fmt.Sprint("down: ", isDown), func(t *testing.T) {
			t.Parallel()
			onMemory(t, func(t *testing.T, memory driver.Driver) {
				t.Helper()
				store := &refusingCopies{wrapper: wrapper{memory}}
				b, charges := newBank(healthy), stores.Operation(t, "charges", store, idem.AtLeastOnce)
				charge := func(ctx context.Context) error { return idem.Do(ctx, "order-7", b.request, idem.On(charges)) }

				store.isDown.Store(isDown)
				jobs := enqueue(t, store, "order", inOrder(charge, returning(errSoldOut)))
				time.Sleep(time.Minute)
				store.isDown.Store(false)
				resumeAll(t, 10*time.Minute, 20*time.Minute, jobs)
				time.Sleep(3 * day)
				resend(t, jobs, "order")
				b.wantPayments(t, 1)
			})
		})
	}
}

func TestDeadLetterKeepsTheDeclineThatItFellBackFrom(t *testing.T) {
	t.Parallel()
	onMemory(t, func(t *testing.T, store driver.Driver) {
		t.Helper()
		cards, wallets := newCardProvider(decliningOrders), newCardProvider(healthy)
		card, wallet := deployIn(t, store, "cards", cards.charge()), deployIn(t, store, "wallets", wallets.charge())
		pay := func(ctx context.Context) error {
			if err := card.calling(ctx); !errors.Is(err, errDeclined) {
				return err
			}
			return wallet.calling(ctx)
		}
		jobs := enqueue(t, store, "order", inOrder(pay, returning(errSoldOut)))
		cards.set(healthy)
		time.Sleep(3 * day)
		resend(t, jobs, "order")
		wallets.wantPayments(t, 1)
		cards.wantPayments(t, 0)
	})
}
