package tiny

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

// tx is an open transaction. It tracks the records to restore on rollback and the effects to store
// on commit.
type tx struct {
	store      *Store
	connBroken <-chan struct{} // closed when the transaction's connection breaks
	undo       []undoEntry
	effects    []string
}

// undoEntry is a record as it was before the transaction.
type undoEntry struct {
	key     driver.Key
	record  Record
	txDepth int // nesting depth of the Transact call that changed the record
}

// txDepthCtxKey is the context key for how many Transact calls enclose a context.
type txDepthCtxKey struct{}

func txDepth(ctx context.Context) int {
	depth, _ := ctx.Value(txDepthCtxKey{}).(int)
	return depth
}

// Innermost returns a context whose writes are undone when any open savepoint rolls back.
func Innermost(ctx context.Context) context.Context {
	return context.WithValue(ctx, txDepthCtxKey{}, math.MaxInt)
}

// txFromContext returns the transaction in ctx, and reports whether it belongs to this store.
func (s *Store) txFromContext(ctx context.Context) (*tx, bool) {
	t, ok := ctx.Value(driver.TransactionKey{}).(*tx)
	return t, ok && t.store == s
}

// Transact implements [driver.Transactor].
func (s *Store) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (driver.TransactResult, error) {
	if err := p.Claim.Validate(); err != nil {
		return driver.TransactResult{}, err
	}
	if err := ctx.Err(); err != nil {
		return driver.TransactResult{}, err
	}
	t, joined := s.txFromContext(ctx)
	if !joined {
		t = &tx{store: s}
		ctx = context.WithValue(ctx, driver.TransactionKey{}, t)
	}
	depth := txDepth(ctx) + 1
	ctx = context.WithValue(ctx, txDepthCtxKey{}, depth)
	savepoint, effects := len(t.undo), len(t.effects)
	claim, err := s.claimInTx(t, depth, p.Claim)
	claim.Joined = joined
	res := driver.TransactResult{Claim: claim}
	if err != nil || claim.Decision != driver.DecisionClaimed {
		return res, err
	}
	succeeded := false
	defer func() {
		if !succeeded {
			s.rollback(t, savepoint, depth)
			t.effects = t.effects[:effects]
		}
	}()
	done, err := fn(ctx, claim)
	if err != nil {
		return res, err
	}
	res.Complete, err = s.completeAndCommit(ctx, t, done, joined)
	succeeded = err == nil || errors.Is(err, driver.ErrUnknown)
	return res, err
}

// claimInTx claims the key within the transaction, saving the old record for a rollback.
func (s *Store) claimInTx(t *tx, depth int, p driver.ClaimParams) (driver.ClaimResult, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	if len(t.undo) == 0 {
		t.connBroken = s.connsBroken
	}
	old := s.Records[p.Key]
	res, err := s.claim(s.Now(), p)
	if err == nil && res.Decision == driver.DecisionClaimed {
		t.undo = append(t.undo, undoEntry{p.Key, old, depth})
		r := s.Records[p.Key]
		r.InTx = true
		s.Records[p.Key] = r
	}
	return res, err
}

// Schedule implements [driver.Scheduler].
func (s *Store) Schedule(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	t, ok := s.txFromContext(ctx)
	if !ok {
		return driver.ClaimResult{}, driver.ErrInvalid
	}
	res, err := s.claimInTx(t, txDepth(ctx), p)
	if err != nil || res.Decision != driver.DecisionClaimed {
		return res, err
	}

	s.Mu.Lock()
	defer s.Mu.Unlock()
	claimed := s.Records[p.Key]
	r := claimed.toReleased(s.Now(), 0).withInputOf(claimed)
	r.Attempt, r.InTx = r.Attempt-1, true
	s.Records[p.Key] = r
	return res, nil
}

// completeAndCommit completes the record, then commits unless the transaction joined an outer one.
func (s *Store) completeAndCommit(ctx context.Context, t *tx, p driver.CompleteParams, joined bool) (driver.CompleteResult, error) {
	if err := p.Validate(); err != nil {
		return driver.CompleteResult{}, err
	}
	if err := ctx.Err(); err != nil {
		return driver.CompleteResult{}, err
	}
	res, err := s.completeInTx(t, p)
	if err != nil || joined {
		return res, err
	}
	if s.CommitTime == 0 {
		s.commit(t)
		return res, nil
	}
	committed := make(chan struct{})
	time.AfterFunc(s.CommitTime, func() {
		s.commit(t)
		close(committed)
	})
	select {
	case <-committed:
		return res, nil
	case <-t.connBroken: // the backend still commits
		return driver.CompleteResult{}, driver.ErrUnknown
	}
}

// completeInTx completes the record in the transaction.
func (s *Store) completeInTx(t *tx, p driver.CompleteParams) (driver.CompleteResult, error) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	select {
	case <-t.connBroken:
		return driver.CompleteResult{}, driver.ErrConflict
	default:
		return s.complete(s.Now(), p)
	}
}

func (s *Store) commit(t *tx) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for _, b := range t.undo {
		r := s.Records[b.key]
		r.InTx = false
		s.Records[b.key] = r
	}
	for _, id := range t.effects {
		s.Effects[id]++
	}
}

// rollback undoes the writes made since the savepoint by the call at this depth and any calls
// nested in it.
func (s *Store) rollback(t *tx, savepoint, depth int) {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	for i := len(t.undo) - 1; i >= savepoint; i-- {
		if b := t.undo[i]; b.txDepth >= depth {
			s.Records[b.key] = b.record
			t.undo = slices.Delete(t.undo, i, i+1)
		}
	}
}

// Effect writes an effect in the transaction that ctx carries.
func (s *Store) Effect(ctx context.Context, id string) error {
	t, ok := s.txFromContext(ctx)
	if !ok {
		return errors.New("tiny: the context carries no transaction")
	}
	t.effects = append(t.effects, id)
	return nil
}

// Committed returns the number of committed effects with this ID.
func (s *Store) Committed(id string) int {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	return s.Effects[id]
}

// Cut breaks the connections of all open transactions.
func (s *Store) Cut() {
	s.Mu.Lock()
	defer s.Mu.Unlock()
	close(s.connsBroken)
	s.connsBroken = make(chan struct{})
}
