package main

import (
	"context"
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

// Payout is a tenant's request. Different tenants may use the same key.
type Payout struct {
	Tenant, Key string
	Cents       int
}

// service is one process of a payout service. A program that settles its payouts sets up the
// operation in the same way.
type service struct {
	payouts *idem.Operation
	payOut  func(context.Context, Payout) (string, error)
}

func newService(store driver.Driver, bank *provider, rows *table, opts ...idem.OperationOption) (*service, error) {
	return newServiceUnder(idem.AtMostOnce, store, bank, rows, opts...)
}

// newServiceUnder also accepts AtLeastOnce with a rerun window, whose payouts are settled in the same
// way once that window ends.
func newServiceUnder(g idem.Guarantee, store driver.Driver, bank *provider, rows *table, opts ...idem.OperationOption) (*service, error) {
	opts = append(opts, idem.ReplayableSentinel("declined", ErrDeclined), idem.WithLogger(slog.New(slog.DiscardHandler)))
	payouts, err := idem.New("payouts", store, g, opts...)
	if err != nil {
		return nil, err
	}

	key := idem.KeyOf(func(p Payout) string { return idem.JoinKey(p.Tenant, p.Key) })
	// Without the fingerprint, a request for another amount would receive the first one's payment.
	payOut, err := idem.Wrap(payouts, payoutFunc, key, func(ctx context.Context, p Payout) (string, error) {
		attempt, _ := idem.FromContext(ctx)
		reference := attempt.StepKey(payoutPurpose)
		rows.save(Payment{Reference: reference, Status: "pending"})

		payment, err := bank.pay(reference, p.Cents)
		if err != nil {
			return "", err
		}
		rows.save(payment)
		if payment.Status == statusDeclined {
			return "", ErrDeclined
		}
		return payment.ID, nil
	}, idem.WithInputFingerprint())
	return &service{payouts: payouts, payOut: payOut}, err
}

// payStep is the step in which newResumableService pays.
const payStep = "pay"

// newResumableService pays in a step and then saves the payment, and Resume finishes its calls.
func newResumableService(store driver.Driver, bank *provider, rows *table, window time.Duration) (*service, error) {
	payouts, err := idem.New("payouts", store, idem.AtLeastOnce, idem.WithRerunWindow(window), idem.WithRetention(idem.RetainForever),
		idem.ReplayableSentinel("declined", ErrDeclined), idem.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return nil, err
	}

	key := idem.KeyOf(func(p Payout) string { return idem.JoinKey(p.Tenant, p.Key) })
	payOut, err := idem.Wrap(payouts, payoutFunc, key, func(ctx context.Context, p Payout) (string, error) {
		attempt, _ := idem.FromContext(ctx)
		id, err := idem.Step(ctx, payStep, func(ctx context.Context) (string, error) {
			attempt, _ := idem.FromContext(ctx)
			payment, err := bank.pay(attempt.StepKey(payoutPurpose), p.Cents)
			if payment.Status == statusDeclined {
				return "", ErrDeclined
			}
			return payment.ID, err
		})
		if err != nil {
			return "", err
		}
		rows.save(Payment{Reference: attempt.StepKey(payoutPurpose, payStep), ID: id, Status: statusPaid})
		return id, nil
	}, idem.UntilDone(), idem.WithInputFingerprint())
	return &service{payouts: payouts, payOut: payOut}, err
}

// table stands in for the service's own table of payouts.
type table struct {
	byReference   sync.Map // of Payment
	creationTimes sync.Map // of time.Time, by reference
}

func (t *table) save(p Payment) {
	t.creationTimes.LoadOrStore(p.Reference, time.Now())
	t.byReference.Store(p.Reference, p)
}

func (t *table) createdAt(_ context.Context, u idem.UnknownOutcome) (time.Time, error) {
	stored, _ := t.creationTimes.Load(referenceOf(u))
	createdAt, _ := stored.(time.Time)
	return createdAt, nil
}

func (t *table) updateRow(_ context.Context, _ idem.UnknownOutcome, p Payment) error {
	t.save(p)
	return nil
}

// outage is a way in which requests to the provider time out.
type outage int

const (
	noOutage outage = iota
	losesRequests
	losesResponses
)

// maxCents is the largest amount that the provider doesn't decline.
const maxCents = 10_000

// provider stands in for a bank that doesn't deduplicate requests.
type provider struct {
	mu       sync.Mutex
	outage   outage
	payments []Payment
	times    []time.Time // when each payment was received
}

func (p *provider) setOutage(o outage) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.outage = o
}

func (p *provider) pay(reference string, cents int) (Payment, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.outage == losesRequests {
		return Payment{}, context.DeadlineExceeded
	}

	payment := Payment{Reference: reference, ID: "py_" + strconv.Itoa(len(p.payments)+1), Status: statusPaid}
	if cents > maxCents {
		payment.Status = statusDeclined
	}
	p.payments = append(p.payments, payment)
	p.times = append(p.times, time.Now())
	if p.outage == losesResponses {
		return Payment{}, context.DeadlineExceeded
	}
	return payment, nil
}

// exportCSV returns the file that an operator would download from the provider.
func (p *provider) exportCSV() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	var file strings.Builder
	file.WriteString("reference,id,status,received_at\n")
	for i, payment := range p.payments {
		fmt.Fprintf(&file, "%s,%s,%s,%s\n", payment.Reference, payment.ID, payment.Status, p.times[i].UTC().Format(time.RFC3339Nano))
	}
	return file.String()
}
