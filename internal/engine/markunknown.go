package engine

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/request"
)

// MarkUnknown marks the outcome of an unfinished key as unknown. The store keeps the input, so Resume can
// still run the function if the key is later resolved as not run. done is false if the key is not
// unfinished any more.
func (e *Engine) MarkUnknown(ctx context.Context, k *driver.UnfinishedKey) (done bool, err error) {
	r, ok := driver.As[driver.Resolver](e.fullDriver)
	if !ok || !e.caps.Features.Has(driver.FeatureCorrect) || k.State == 0 {
		return request.Send(ctx, nil, request.Background, e.markUnknownByClaim, k, nil)
	}
	p := driver.ResolveParams{Key: k.Key, Fence: k.Fence, From: k.State, Action: driver.ResolveGiveUp, Format: RecordFormat}
	res, err := request.Send(ctx, nil, request.Background, r.Resolve, p, nil)
	return res.Applied, err
}

// markUnknownByClaim makes the outcome of a key unknown by claiming the key and completing it as uncertain. That works with every
// driver, and with a record that has expired. In the record, the claim looks like another run of the function.
func (e *Engine) markUnknownByClaim(ctx context.Context, k *driver.UnfinishedKey) (done bool, err error) {
	claim := driver.ClaimParams{
		Key: k.Key, Token: newToken(), Fingerprint: k.Fingerprint, Owner: k.Owner, Input: k.Input, Lease: recordUpdateLease,
		OnLapse: driver.Uncertain, Guarantee: e.guarantee, Retention: driver.RetainForever, Format: RecordFormat,
		KeepSteps: e.driverKeepsSteps,
	}
	if k.State == driver.StateUncertain {
		claim.Over = k.Fence
	}
	res, err := e.timeLimited.Claim(ctx, claim)
	switch {
	case err != nil, res.Decision != driver.DecisionClaimed:
		return false, err
	case res.Generation != k.Generation: // the old record was deleted, and the claim has made a new one
		_, err = e.timeLimited.Release(ctx, driver.ReleaseParams{Key: k.Key, Token: claim.Token})
		return false, err
	}
	_, err = e.timeLimited.Complete(ctx, driver.CompleteParams{
		Key: k.Key, Token: claim.Token, To: driver.StateUncertain, Retention: driver.RetainForever, Format: RecordFormat,
	})
	if errors.Is(err, driver.ErrLost) {
		return false, nil
	}
	return true, err // if the reply was lost, the outcome becomes unknown when the lease expires
}
