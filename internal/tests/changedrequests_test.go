package tests_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

// payFunc charges an amount under a fixed key, and returns the amount on the receipt.
type payFunc func(ctx context.Context, cents int) (int, error)

// entryPoints protect a payment in each of the ways that a program can.
var entryPoints = map[string]func(*testing.T, *idem.Operation, payFunc) payFunc{
	"Execute": func(_ *testing.T, op *idem.Operation, pay payFunc) payFunc {
		return func(ctx context.Context, cents int) (int, error) {
			return idem.Execute(ctx, "order-7", func(ctx context.Context) (int, error) { return pay(ctx, cents) },
				idem.On(op), idem.WithFingerprint(cents))
		}
	},
	"Wrap": func(t *testing.T, op *idem.Operation, pay payFunc) payFunc {
		t.Helper()
		payOnce, err := idem.Wrap(op, "pay", func(int) (string, error) { return "order-7", nil }, pay, idem.WithInputFingerprint())
		testenv.Must(t, err)
		return payOnce
	},
	"HTTP": payOverHTTP,
}

func payOverHTTP(t *testing.T, op *idem.Operation, pay payFunc) payFunc {
	t.Helper()
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	handler := protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		cents, err := strconv.Atoi(r.FormValue("cents"))
		testenv.Must(t, err)
		paid, err := pay(r.Context(), cents)
		if err != nil {
			http.Error(w, "pending", http.StatusBadGateway)
			return
		}
		fmt.Fprint(w, paid)
	}))

	return func(ctx context.Context, cents int) (int, error) {
		r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/pay", strings.NewReader(fmt.Sprint("cents=", cents)))
		r.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		r.Header.Set("Idempotency-Key", "order-7")
		w := httptest.NewRecorder()
		handler.ServeHTTP(w, r)
		if w.Code != http.StatusOK {
			return 0, errors.New(http.StatusText(w.Code))
		}
		return strconv.Atoi(w.Body.String())
	}
}

// crashableStore is one process's connection to a store. After a crash, it ends no more claims.
type crashableStore struct {
	driver.Driver

	crashed                bool
	ignoresKeepFingerprint bool
}

func (s *crashableStore) Unwrap() driver.Driver { return s.Driver }

func (s *crashableStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	p.KeepFingerprint = p.KeepFingerprint && !s.ignoresKeepFingerprint
	return s.Driver.Claim(ctx, p)
}

func (s *crashableStore) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	if s.crashed {
		return driver.ReleaseResult{}, nil
	}
	return s.Driver.Release(ctx, p)
}

// changingOrder is a random story about an order whose amount changes between attempts to pay it.
// Its provider returns the first charge for a repeated key, whatever the amount.
type changingOrder struct {
	random                 *rand.Rand
	ignoresKeepFingerprint bool

	charges map[string]int // the amount that each of the provider's keys paid
	lastRun time.Time
	story   []string
}

// payWithAFault returns a payment that times out, crashes, or succeeds.
func (o *changingOrder) payWithAFault(process *crashableStore, inStep bool) payFunc {
	fault := oneOf(o.random, "none", "timeout before the charge", "timeout after the charge", "crash after the charge")
	o.story = append(o.story, "fault: "+fault)
	charge := func(ctx context.Context, cents int) (int, error) {
		if fault == "timeout before the charge" {
			return 0, context.DeadlineExceeded
		}
		attempt, _ := idem.FromContext(ctx)
		key := attempt.StepKey("charge")
		if o.charges[key] == 0 {
			o.charges[key] = cents
		}

		switch fault {
		case "timeout after the charge":
			return 0, context.DeadlineExceeded
		case "crash after the charge":
			process.crashed = true
			return 0, io.EOF
		}
		return o.charges[key], nil
	}

	return func(ctx context.Context, cents int) (int, error) {
		o.lastRun = time.Now()
		if inStep {
			return idem.Step(ctx, "charge", func(ctx context.Context) (int, error) { return charge(ctx, cents) })
		}
		return charge(ctx, cents)
	}
}

// play sends the order's requests, and stops at the first that receives another's result.
func (o *changingOrder) play(t *testing.T, protect func(*testing.T, *idem.Operation, payFunc) payFunc) (paid, wrong bool) {
	t.Helper()
	retention := oneOf(o.random, idem.DefaultRetention, 3*day, 30*day)
	hasWindow, inStep := retention > day && oneOf(o.random, true, false), oneOf(o.random, true, false)
	o.story = []string{fmt.Sprintf("retention: %v, window: %v, step: %v", retention, hasWindow, inStep)}
	opts := []idem.OperationOption{idem.WithRetention(retention)}
	if hasWindow {
		opts = append(opts, idem.WithRerunWindow(23*time.Hour))
	}

	store := stores.Memory(t)
	for range 8 {
		process := &crashableStore{Driver: store, ignoresKeepFingerprint: o.ignoresKeepFingerprint}
		op := operationOn(t, process, idem.AtLeastOnce, opts...)
		cents := oneOf(o.random, 900, 1900, 2900)
		got, err := protect(t, op, o.payWithAFault(process, inStep))(t.Context(), cents)
		testenv.Must(t, op.Drain(t.Context()))
		o.story = append(o.story, fmt.Sprintf("a request for %d received %d, %v", cents, got, err))
		if err == nil && got != cents {
			return paid, true
		}
		paid = paid || err == nil

		retentionLeft := time.Until(o.lastRun.Add(retention - time.Second))
		wait := min(retentionLeft, oneOf(o.random, time.Second, 9*time.Minute, 11*time.Minute, 2*time.Hour, 25*time.Hour, retention))
		o.story = append(o.story, fmt.Sprint("wait ", wait))
		time.Sleep(wait)
	}
	return paid, false
}

func oneOf[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// playChangingOrders returns how many orders were paid, and the stories in which a request received
// another's result.
func playChangingOrders(t *testing.T, entryPoint string, ignoresKeepFingerprint bool) (paidOrders int, wrongStories []string) {
	t.Helper()
	for seed := range uint64(150) {
		synctest.Test(t, func(t *testing.T) {
			o := changingOrder{random: rand.New(rand.NewPCG(seed, 0)), ignoresKeepFingerprint: ignoresKeepFingerprint, charges: map[string]int{}}
			paid, wrong := o.play(t, entryPoints[entryPoint])
			if paid {
				paidOrders++
			}
			if wrong {
				wrongStories = append(wrongStories, fmt.Sprintf("seed %d:\n%s", seed, strings.Join(o.story, "\n")))
			}
		})
	}
	return paidOrders, wrongStories
}

func TestNoRequestWithAFingerprintReceivesAnothersResult(t *testing.T) {
	t.Parallel()
	for name := range entryPoints {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			paid, wrong := playChangingOrders(t, name, false)
			if len(wrong) > 0 {
				t.Errorf("a request received another's result in %d stories, such as %s", len(wrong), wrong[0])
			}
			if paid == 0 {
				t.Error("no order was ever paid")
			}

			if _, wrong := playChangingOrders(t, name, true); len(wrong) == 0 {
				t.Error("the same stories find nothing wrong with a store that ignores KeepFingerprint")
			}
		})
	}
}
