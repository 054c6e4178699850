package engine

import (
	"context"
	"errors"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/engine/request"
	"github.com/idem-go/idem/internal/format/owner"
)

// RunNow makes an unfinished resumable call due, and has Resume run it without a backoff. applied is
// false if the call has ended since it was read, is running, is already due for this reason, or has an
// unknown outcome. RunNow returns [errors.ErrUnsupported] if the driver can't do this.
//
// It claims the key and releases it unused, under an owner that Resume recognizes. A job's retry uses
// [driver.ResolveNotRun] instead, which won't do for a call, because it erases the owner's rerun
// window, and because it's the finding that lets a call run after that window.
func RunNow(ctx context.Context, d driver.Driver, call *driver.Record) (applied bool, err error) {
	if !d.Capabilities().Features.Has(driver.FeatureNotBegun) {
		return false, errors.ErrUnsupported
	}
	// A list can be hours old by the time an operator confirms it. A call that failed again meanwhile still
	// needs to run, so its fence may differ.
	seen, err := Inspect(ctx, d, call.Key)
	if err != nil || seen.Record.Generation != call.Generation || !canRunNow(&seen.Record) {
		return false, err
	}
	if seen.Record.Fence != call.Fence && HasCrashedTwice(&seen.Record) { // the operator hasn't seen that
		return false, nil
	}

	claim := driver.ClaimParams{
		Key: call.Key, Token: newToken(), Owner: owner.RunNow(seen.Record.Owner), KeepSteps: true, KeepBegunSteps: true,
		Lease: recordUpdateLease, OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce, Retention: StepRetention, Format: RecordFormat,
	}
	// If the operator left between the two requests, the call would be blocked for the whole lease.
	ctx = context.WithoutCancel(ctx)
	granted, err := request.Send(ctx, nil, request.Background, d.Claim, claim, nil)
	if err != nil || granted.Decision != driver.DecisionClaimed {
		return false, err
	}

	release := driver.ReleaseParams{Key: call.Key, Token: claim.Token, NotBegun: true}
	// If the call was forgotten since the read, the claim created a record, which can expire right away.
	if granted.Generation == seen.Record.Generation {
		release.Keep, release.Unfinished, release.KeepOwner = driver.RetainForever, true, true
	}
	_, err = request.Send(ctx, nil, request.Background, d.Release, release, nil)
	return err == nil && release.Unfinished && len(granted.Input) > 0, err
}

// canRunNow leaves out a released hold, which is AtMostOnce. That call is already due, and a claim
// would erase the finding that allows its late run.
func canRunNow(call *driver.Record) bool {
	return call.Unfinished && call.UnknownSince.IsZero() && call.Guarantee == driver.AtLeastOnce && !IsAwaitingRunNow(call)
}

// IsAwaitingRunNow reports whether [RunNow] was applied to the call, and nothing has claimed it since.
func IsAwaitingRunNow(call *driver.Record) bool { return owner.IsRunNow(call.Owner) }

// HasCrashedTwice reports whether an unfinished call's last two runs were interrupted. [RunNow] erases
// that evidence, so Resume would neither run the call alone nor give up on it.
func HasCrashedTwice(call *driver.Record) bool {
	return call.State == driver.StateClaimed && owner.IsAfterCrash(call.Owner)
}
