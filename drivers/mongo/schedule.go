package idemmongo

import (
	"cmp"
	"context"
	"fmt"

	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/record"
)

var _ driver.Scheduler = (*Store)(nil)

var errOtherTransaction = fmt.Errorf("%w: the transaction of the context was not begun with the client of this store: "+
	"give Later an operation on the store of the ExactlyOnce operation", driver.ErrInvalid)

// Schedule implements [driver.Scheduler]. If it fails, so does the transaction.
func (s *Store) Schedule(ctx context.Context, p driver.ClaimParams) (res driver.ClaimResult, err error) {
	if err := cmp.Or(p.Validate(), checkSize(p.Input)); err != nil {
		return res, err
	}
	outer, ok := ctx.Value(driver.TransactionKey{}).(*txContext)
	if !ok || outer.tx.session.Client() != s.client() {
		return res, errOtherTransaction
	}
	q, err := s.newRequest(ctx)
	if err != nil {
		return res, failed(ctx, "schedule", err)
	}

	err = q.inTurn(ctx, outer, func() (err error) {
		res, err = q.schedule(mongo.NewSessionContext(ctx, outer.tx.session), &p)
		if err != nil {
			return failed(ctx, "schedule", explain(err))
		}
		return nil
	})
	return res, err
}

func (q request) schedule(ctx context.Context, p *driver.ClaimParams) (driver.ClaimResult, error) {
	res, _, err := q.claim(ctx, p)
	if err != nil || res.Decision != driver.DecisionClaimed {
		return res, err
	}
	_, err = q.release(ctx, record.Scheduling(p))
	return res, err
}
