package browser_test

import (
	"context"
	"errors"
	"testing"
	"time"

	_ "modernc.org/sqlite"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type charge struct {
	ID    string `json:"id"`
	Cents int    `json:"cents"`
}

// payment is the result of a call to pay.
type payment struct {
	charge charge
	err    error
	ran    bool // whether the function ran
}

// pay runs a payment that ends with err.
func pay(t *testing.T, op *idem.Operation, key string, err error, opts ...idem.ExecuteOption) (p payment) {
	t.Helper()
	p.charge, p.err = idem.Execute(t.Context(), key, func(context.Context) (charge, error) {
		p.ran = true
		return charge{ID: "ch_" + key[len(key)-2:], Cents: 500}, err
	}, append(opts, idem.On(op))...)
	return p
}

// history returns the operation "payments" and a store that looks like one in production: with
// succeeded, failed, running and unknown calls.
func history(t *testing.T) (*idem.Operation, driver.Driver) {
	t.Helper()
	place := allstores.NewPlace(t, testenv.SQLite)
	store := place.Open(t)
	d := store.Driver
	on := func(name idem.Alias, g idem.Guarantee, owner string) *idem.Operation {
		op := stores.Operation(t, name, d, g, idem.WithOwner(func(context.Context) string { return owner }))
		return op
	}
	later := func(d time.Duration) {
		_, err := store.DB.ExecContext(t.Context(), "UPDATE "+place.Table+" SET claimed_at = claimed_at - ?1, ended_at = ended_at - ?1", d.Microseconds())
		testenv.Must(t, err)
	}
	payments, refunds := on("payments", idem.AtMostOnce, "api-7"), on("refunds", idem.AtLeastOnce, "api-3")
	pay(t, payments, "pay-41", nil)
	pay(t, payments, "pay-42", context.DeadlineExceeded)
	later(2 * time.Hour)
	pay(t, on("payouts", idem.AtMostOnce, "worker-2"), "payout-2026-12", context.DeadlineExceeded, idem.WithScope("tenant 7"))
	pay(t, refunds, "refund-17", idem.Permanent(errors.New("the card has expired")))
	later(40 * time.Minute)
	pay(t, payments, "pay-58", context.DeadlineExceeded)
	running(t, refunds, "refund-18")
	later(12 * time.Second)
	return payments, d
}

// running starts a call that runs until the test ends.
func running(t *testing.T, op *idem.Operation, key string) {
	t.Helper()
	began, end, over := make(chan struct{}), make(chan struct{}), make(chan struct{})
	go func() {
		defer close(over)
		_ = idem.Do(context.Background(), key, func(context.Context) error {
			close(began)
			<-end
			return nil
		}, idem.On(op))
	}()
	<-began
	t.Cleanup(func() { close(end); <-over })
}
