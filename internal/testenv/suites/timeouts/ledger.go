package timeouts

import (
	"context"
	"sync"

	"github.com/idem-go/idem/internal/driverkit/enlist"
)

// ledger stands in for the database of a handler that commits its own transaction. It has one key,
// and counts that key's payments.
type ledger struct {
	mu            sync.Mutex
	hasCommitMark bool
	payments      int
}

var _ enlist.Marks = (*ledger)(nil)

// pay records a payment. If its transaction was enlisted, the commit mark is part of it.
func (l *ledger) pay(enlisted bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.payments++
	l.hasCommitMark = l.hasCommitMark || enlisted
}

func (l *ledger) countPayments() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.payments
}

func (*ledger) Prepare(context.Context) {}

func (l *ledger) Add(ctx context.Context, m enlist.Mark) (bool, error) {
	committed, err := l.IsCommitted(ctx, m)
	return !committed, err
}

func (*ledger) RollBackIfOpen(context.Context) bool { return false } // these handlers always end their transactions

func (l *ledger) IsCommitted(context.Context, enlist.Mark) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.hasCommitMark, nil
}

func (l *ledger) IsCommittedInTx(ctx context.Context, m enlist.Mark) (bool, error) {
	return l.IsCommitted(ctx, m)
}

func (l *ledger) IsVisible(ctx context.Context, m enlist.Mark) (bool, error) {
	return l.IsCommitted(ctx, m)
}
