package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/jmoiron/sqlx"
	"golang.org/x/sync/errgroup"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

// paid is NULL until the bank has made or refused the transfer.
const schema = `CREATE TABLE IF NOT EXISTS payouts (id VARCHAR(64) PRIMARY KEY, account TEXT, cents BIGINT, paid BOOL)`

// Payout is a row of the payouts table. Never change one, or reuse its ID.
type Payout struct {
	ID      string `db:"id"`
	Account string `db:"account"`
	Cents   int64  `db:"cents"`
}

// Transfer is stored forever, so keep personal data out of it.
type Transfer struct{ ID string }

// ErrRefused proves that the bank didn't make the transfer, and never will.
var ErrRefused = errors.New("the bank refused the transfer")

// bankClient is a bank that has a search, but pays every request, even a repeated one.
type bankClient interface {
	// Send makes a transfer with this reference. It must never retry its request.
	Send(ctx context.Context, reference string, payout Payout) (Transfer, error)
	// Find returns false and no error only if a search succeeded and found nothing.
	Find(ctx context.Context, reference string) (Transfer, bool, error)
}

var bank = idem.Provider{
	KeyPurpose: "provider",       // never change this
	SearchLag:  10 * time.Minute, // the longest delay of its search, even in an outage
}

type payer struct {
	db      *sqlx.DB
	client  bankClient
	payouts *idem.Operation
	pay     func(context.Context, Payout) (Transfer, error)
}

func (p *payer) setUp(ctx context.Context, store driver.Driver) (err error) {
	p.payouts, err = idem.New("payouts", store, idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever), // an old payout can't be paid again
		idem.ReplayableSentinel("refused", ErrRefused))
	if err != nil {
		return err
	}
	p.pay, err = idem.Wrap(p.payouts, "pay out", idem.KeyOf(func(payout Payout) string { return payout.ID }), p.payOut,
		idem.UntilDone(), idem.WithInputFingerprint("Account", "Cents"))
	return errors.Join(err, p.payouts.Verify(ctx))
}

func (p *payer) payOut(ctx context.Context, payout Payout) (Transfer, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()

	send := func(ctx context.Context, reference string) (Transfer, error) {
		return p.client.Send(ctx, reference, payout)
	}
	transfer, err := idem.StepWithLookup(ctx, "pay", bank, send, p.client.Find)
	if err != nil && !errors.Is(err, ErrRefused) {
		return Transfer{}, err
	}

	_, saveErr := idem.Step(ctx, "save", func(ctx context.Context) (bool, error) {
		_, dbErr := p.db.ExecContext(ctx, p.db.Rebind("UPDATE payouts SET paid = ? WHERE id = ?"), err == nil, payout.ID)
		return true, dbErr
	})
	return transfer, cmp.Or(saveErr, err)
}

// payAll begins every payout that has no outcome yet, and returns the first error that needs attention.
// Any number of replicas can call it, as often as they like.
func (p *payer) payAll(ctx context.Context) error {
	var due []Payout
	if err := p.db.SelectContext(ctx, &due, "SELECT id, account, cents FROM payouts WHERE paid IS NULL"); err != nil {
		return err
	}

	var calls errgroup.Group
	calls.SetLimit(16)
	for _, payout := range due {
		if ctx.Err() != nil {
			break
		}
		calls.Go(func() error {
			_, err := p.pay(ctx, payout)
			// ErrInProgress includes ErrPending. Either way, the next pass calls again until there is an outcome.
			if err == nil || errors.Is(err, ErrRefused) || errors.Is(err, idem.ErrInProgress) {
				return nil
			}
			return fmt.Errorf("payout %s: %w", payout.ID, err)
		})
	}
	return calls.Wait()
}
