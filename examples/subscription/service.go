package main

import (
	"context"
	"errors"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

const (
	schema     = "CREATE TABLE IF NOT EXISTS subscriptions (id TEXT PRIMARY KEY, customer TEXT NOT NULL)"
	priceCents = 900

	// keyLifetime is a little less than the time for which the provider remembers an idempotency key.
	keyLifetime = 23 * time.Hour
)

var (
	errDeclined = errors.New("the card was declined")
	errNotSent  = errors.New("the mail was certainly not sent")
)

type providers struct {
	createCustomer func(ctx context.Context, key, email string) (id string, err error)
	charge         func(ctx context.Context, key, payerID, card string, cents int64) (id string, err error)
	mail           func(ctx context.Context, to, text string) error
}

type order struct {
	Customer string
	Key      string
	Email    string
	Card     string // the provider's token
}

type receipt struct {
	ChargeID string
	Email    string
}

type service struct {
	providers

	orders, ledger, jobs, mails *idem.Operation

	subscribeOnce func(context.Context, order) (string, error)
	queueReceipt  func(context.Context, receipt) error
}

func newService(store driver.Driver, p providers) *service {
	s := &service{providers: p}
	s.orders = must(idem.New("orders", store, idem.AtLeastOnce,
		idem.ReplayableSentinel("declined", errDeclined), idem.WithRetention(30*24*time.Hour)))
	s.ledger = must(idem.New("ledger", store, idem.ExactlyOnce))
	s.jobs = must(idem.New("jobs", store, idem.AtLeastOnce))
	s.mails = must(idem.New("mails", store, idem.AtMostOnce))

	orderKey := idem.KeyOf(func(o order) string { return idem.JoinKey(o.Customer, o.Key) })
	s.subscribeOnce = must(idem.Wrap(s.orders, "subscribe", orderKey, s.subscribe,
		idem.Resumable(),            // Resume may finish the call without its client
		idem.WithInputFingerprint(), // the same key with another order is rejected
		idem.WithoutCancel()))       // a client that disconnects interrupts nothing

	receiptKey := idem.KeyOf(func(r receipt) string { return r.ChargeID })
	s.queueReceipt = must(idem.Later(s.jobs, "receipt", receiptKey, s.sendReceipt,
		idem.WithUniqueKeys())) // customers never share a charge ID
	return s
}

// subscribe is the saga. It returns the ID of the subscription.
func (s *service) subscribe(ctx context.Context, o order) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()

	began, err := idem.Step(ctx, "begin", func(context.Context) (time.Time, error) { return time.Now(), nil })
	if err != nil {
		return "", err
	}

	payerID, err := idem.Step(ctx, "customer", func(ctx context.Context) (string, error) {
		attempt, _ := idem.FromContext(ctx)
		return s.createCustomer(ctx, attempt.StepKey("provider"), o.Email)
	})
	if err != nil {
		return "", err
	}

	chargeID, err := idem.Step(ctx, "charge", func(ctx context.Context) (string, error) {
		if time.Since(began) > keyLifetime {
			return "", errors.New("the provider may have forgotten the key, and would charge again")
		}
		attempt, _ := idem.FromContext(ctx)
		return s.charge(ctx, attempt.StepKey("provider"), payerID, o.Card, priceCents)
	})
	if err != nil {
		return "", err
	}

	return idem.StepOn(ctx, s.ledger, "book", func(ctx context.Context) (string, error) {
		tx, ok := idemsql.Tx(ctx) // a *sqlx.Tx; tx.Tx is the *sql.Tx
		if !ok {
			return "", errors.New("the ledger must be ExactlyOnce")
		}
		_, err := tx.ExecContext(ctx, "INSERT INTO subscriptions (id, customer) VALUES ($1, $2)", chargeID, o.Customer)
		if err != nil {
			return "", err
		}
		return chargeID, s.queueReceipt(ctx, receipt{ChargeID: chargeID, Email: o.Email})
	})
}

// sendReceipt is the job handler.
func (s *service) sendReceipt(ctx context.Context, r receipt) error {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()

	return idem.Do(ctx, r.ChargeID, func(ctx context.Context) error {
		err := s.mail(ctx, r.Email, "Your receipt: "+r.ChargeID)
		if errors.Is(err, errNotSent) {
			attempt, _ := idem.FromContext(ctx)
			return errors.Join(err, attempt.NoEffect()) // allows another try
		}
		return err
	}, idem.On(s.mails))
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
