package main

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

const emailedChallengeTimeout = 3 * 24 * time.Hour // the customer left long ago, and has to read an email first

func (s *shop) tryBackupCard(ctx context.Context, order Order) (Receipt, error) {
	// Because this is a step, later runs use the same card, even if the customer replaces it meanwhile.
	card, err := idem.StepOn(ctx, s.orders, "choose a card", idemsql.InTx(func(ctx context.Context, tx *sqlx.Tx) (card string, err error) {
		err = tx.GetContext(ctx, &card, "SELECT backup_card FROM orders WHERE id = $1", order.ID)
		return card, err
	}))
	if err != nil {
		return Receipt{}, err
	}
	if card == "" {
		return Receipt{}, ErrDeclined
	}
	order.Method = card
	return s.payByBackupCard(ctx, order)
}

// chargeBackupCard is wrapped as a function of its own, so that its rerun window begins after the debit.
func (s *shop) chargeBackupCard(ctx context.Context, order Order) (Receipt, error) {
	ctx, cancel := context.WithTimeout(ctx, 20*time.Second)
	defer cancel()

	send := func(ctx context.Context, key string) (Receipt, error) { return s.send(ctx, key, order) }
	find := func(ctx context.Context, key string) (Receipt, bool, error) {
		id, found, err := s.provider(emailedChallengeTimeout).Find(ctx, key, order.request())
		if waiting, ok := errors.AsType[*idem.Waiting](err); ok {
			if err := s.emailIfChallenged(ctx, order, waiting.ID); err != nil {
				slog.WarnContext(ctx, "cannot email the customer; the next lookup tries again", "order", order.ID, "error", err)
			}
		}
		return Receipt{ID: id}, found, err
	}
	return idem.StepWithLookup(ctx, "charge", cards, send, find)
}

func (s *shop) emailIfChallenged(ctx context.Context, order Order, paymentID string) error {
	secret, err := s.provider(emailedChallengeTimeout).ClientSecret(ctx, paymentID)
	if secret == "" {
		return err
	}
	return idem.Do(ctx, paymentID, func(ctx context.Context) error {
		attempt, _ := idem.FromContext(ctx)
		return idem.Transient(s.email(ctx, attempt.StepKey("email"), order))
	}, idem.On(s.emails))
}
