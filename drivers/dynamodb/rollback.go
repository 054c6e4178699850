package idemdynamodb

import (
	"context"
	"errors"
	"slices"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/errs"
	"github.com/idem-go/idem/internal/driverkit/record"
)

// A run that lost its hold can fail because of the duplicate that overtook it, for example on a
// balance that the duplicate already debited. Its error would then deny an effect that happened.
// The function's reads aren't isolated, and DynamoDB doesn't promise to report every failed
// condition in a commit, so a run's own error counts only if the rollback finds its holds intact.

var errOvertaken = errors.New("another call changed the record during this transaction")

// confirmFailure rolls back a transaction that failed. It returns [driver.ErrConflict] if a
// duplicate may have caused the failure.
func (tx *transaction) confirmFailure(ctx context.Context, failure error) error {
	conflict := tx.dropHolds(ctx, nil)

	// These errors say nothing about the function's effect.
	neutral := []error{ctx.Err(), driver.ErrUnknown, driver.ErrConflict, driver.ErrBusy, driver.ErrInvalid, driver.ErrTooLarge}
	if slices.ContainsFunc(neutral, func(target error) bool { return errors.Is(failure, target) }) {
		return nil
	}
	return conflict
}

// dropHolds frees every held item that isn't in keep, even if ctx is done. It returns
// [driver.ErrConflict] unless all of those holds were intact. Any hold that it can't drop expires
// on its own.
func (tx *transaction) dropHolds(ctx context.Context, keep map[address]*item) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), tx.store.txRequestTimeout)
	defer cancel()

	err := eachParallel(tx.takeHeldItems(keep), func(h heldItem) error { return h.drop(ctx) })
	if err != nil { // only the message is kept, because ErrUnknown would suggest a commit
		return errs.Wrapf(driver.ErrConflict, "idemdynamodb: could not release the key, and a duplicate call may have taken it over: %s",
			err.Error())
	}
	return nil
}

// takeHeldItems removes and returns the transaction's held items, except for any in keep.
func (tx *transaction) takeHeldItems(keep map[address]*item) (taken []heldItem) {
	tx.mu.Lock()
	defer tx.mu.Unlock()
	for at, h := range tx.held {
		if keep[at] == nil {
			taken = append(taken, h)
			delete(tx.held, at)
		}
	}
	return taken
}

// drop gives the item a new revision, which stops a hold or a commit that is still on its way. It
// doesn't delete an item without a record, because a delayed request could then create the hold
// again.
func (h heldItem) drop(ctx context.Context) error {
	_, _, err := updateFromGuess(ctx, h.store, h.item.key, h.item, func(it *item, _ record.Clock) (plan[struct{}], error) {
		if it.revision != h.item.revision && it.revision != h.replaces {
			return plan[struct{}]{}, errOvertaken
		}
		return plan[struct{}]{next: it.withRecord(it.Record)}, nil
	})
	return err
}
