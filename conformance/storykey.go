package conformance

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/idem-go/idem/driver"
)

// storyKey is the key for playing one story with one duration. It remembers what the story wrote.
type storyKey struct {
	story          story
	span           time.Duration
	key            driver.Key
	writer, reader *suite

	owner   driver.ClaimParams // the last claim that was granted
	won     driver.ClaimResult // the result of that claim
	over    int64              // the fence of an uncertain record that the next claim takes over
	outcome []byte
	steps   []driver.ClaimParams

	beganAt     time.Duration // elapsed() when the story's first part started
	writtenAt   time.Duration // elapsed() when the story's second part started
	checkpoints []checkpoint
}

// String names the story and its duration.
func (k *storyKey) String() string {
	if k.span == driver.RetainForever {
		return k.story.name + " (forever)"
	}
	return fmt.Sprintf("%s (%v)", k.story.name, k.span)
}

// play calls f, and logs the story's name if f aborts the case.
func (k *storyKey) play(f func()) {
	returned := false
	defer func() {
		if !returned && k.writer.Failed() {
			k.writer.Logf("the calls were: %v", k)
		}
	}()
	f()
	returned = true
}

// finite returns d, or a century in place of RetainForever.
func finite(d time.Duration) time.Duration { return min(d, century) }

// plus adds two durations without overflowing if one is RetainForever.
func plus(a, b time.Duration) time.Duration { return finite(a) + finite(b) }

func (k *storyKey) input() []byte { return []byte("input of " + k.key.ID) }

// forKey returns p with the story's key and fingerprint.
func (k *storyKey) forKey(p driver.ClaimParams) driver.ClaimParams {
	p.Key = k.key
	p.Fingerprint = fingerprint("story")
	return p
}

// briefClaim returns a claim whose record, if nothing else happens to it, may be deleted after
// formerLife.
func (k *storyKey) briefClaim() driver.ClaimParams {
	p := k.forKey(k.writer.claimParams())
	p.Retention = formerLife
	return p
}

// takeOverClaim returns a claim that can be taken over during the retention if its owner crashes.
func (k *storyKey) takeOverClaim(retention time.Duration) driver.ClaimParams {
	p := k.forKey(atLeastOnceClaim(longDuration))
	p.Retention = finite(retention)
	return p
}

// guardedClaim returns a claim that is uncertain during the retention if its owner crashes.
func (k *storyKey) guardedClaim(retention time.Duration) driver.ClaimParams {
	p := k.forKey(atMostOnceClaim(longDuration))
	p.Retention = retention
	return p
}

func withLease(p driver.ClaimParams, lease time.Duration) driver.ClaimParams {
	p.Lease = finite(lease)
	return p
}

func withTombstone(p driver.ClaimParams, tombstone time.Duration) driver.ClaimParams {
	p.Tombstone = tombstone
	return p
}

func (k *storyKey) withInput(p driver.ClaimParams) driver.ClaimParams {
	p.Input = k.input()
	return p
}

func (k *storyKey) claim(p driver.ClaimParams) {
	p.Over = k.over
	k.over = 0
	k.owner = p
	k.won = k.writer.wantGranted(p)
}

func (k *storyKey) renew(lease time.Duration) { k.writer.renew(k.owner, finite(lease)) }

// completion returns the parameters that store a new outcome for the owner.
func (k *storyKey) completion(retention, tombstone time.Duration) driver.CompleteParams {
	k.outcome = uniqueOutcome()
	c := completeParams(k.owner)
	c.Outcome = k.outcome
	c.Retention = retention
	c.Tombstone = tombstone
	return c
}

func (k *storyKey) complete(retention, tombstone time.Duration) {
	k.writer.complete(k.completion(retention, tombstone))
}

// completeAsUncertain sends c with the owner's key and token, to StateUncertain.
func (k *storyKey) completeAsUncertain(c driver.CompleteParams) {
	c.Key = k.key
	c.Token = k.owner.Token
	c.To = driver.StateUncertain
	c.Format = testFormat
	k.writer.complete(c)
}

// release sends r with the owner's key and token.
func (k *storyKey) release(r driver.ReleaseParams) {
	r.Key = k.key
	r.Token = k.owner.Token
	if _, err := k.writer.d.Release(k.writer.ctx, r); err != nil {
		k.writer.Fatalf("Release returned %v", err)
	}
}

// resolve sends r with the owner's key and fence, and with a new outcome if the action needs one.
func (k *storyKey) resolve(r driver.ResolveParams) {
	r.Key = k.key
	r.Fence = k.won.Fence
	r.Format = testFormat
	if r.Action == driver.ResolveCompleted {
		k.outcome = uniqueOutcome()
		r.Outcome = k.outcome
	}
	k.writer.wantCorrectionApplied(r)
}

// transact stores an outcome in a transaction, which joins the one in ctx if there is one.
func (k *storyKey) transact(ctx context.Context, retention, tombstone time.Duration) {
	k.owner = k.forKey(exactlyOnceClaim(k.key.ID))
	res, err := k.writer.transactOn(k.writer.d, ctx, k.owner, func(context.Context, driver.ClaimResult) (driver.CompleteParams, error) {
		return k.completion(retention, tombstone), nil
	})
	if err != nil || res.Claim.Decision != driver.DecisionClaimed {
		k.writer.Fatalf("Transact returned %v, %v; want Claimed", res.Claim.Decision, err)
	}
	k.won = res.Claim
}

// sendCallsWithoutEffect sends calls from other callers, which the driver has to refuse. All their
// durations are short.
func (k *storyKey) sendCallsWithoutEffect() {
	stranger := k.briefClaim()
	stranger.Fingerprint = fingerprint("another request")
	if k.writer.claim(stranger).Decision == driver.DecisionClaimed {
		k.writer.Fatal("another request was granted the key")
	}
	k.writer.wantErrLost(stranger, "Complete", "Release", "Renew")

	if isResolver.isMet(k.writer) {
		k.writer.resolve(resolveParams(stranger, k.won.Fence-1, driver.ResolveForget)) // with an outdated fence
	}
	if isResolver.isMet(k.writer) && declaresErase.isMet(k.writer) {
		k.writer.resolve(resolveParams(stranger, 0, driver.ResolveErase)) // nothing has expired
	}
}

// expectFor adds a checkpoint, requiring check to keep passing until d after the write.
func (k *storyKey) expectFor(d time.Duration, check func() error) {
	k.checkpoints = append(k.checkpoints, checkpoint{key: k, until: k.writtenAt + min(d, horizon), check: check})
}

// retry claims the key as a retry of the request would. It returns an error unless the claim finds
// the story's record, with the given decision.
func (k *storyKey) retry(want driver.Decision) (driver.ClaimResult, error) {
	res := k.claimAgain()
	switch {
	case res.Decision == driver.DecisionClaimed && res.Generation != k.won.Generation:
		return res, fmt.Errorf("the record is gone: a claim began a new generation, want %v in the old one", want)
	case res.Decision != want:
		return res, fmt.Errorf("a claim returned %v, want %v", res.Decision, want)
	case !bytes.Equal(res.Fingerprint, k.owner.Fingerprint):
		return res, fmt.Errorf("the record has the fingerprint %q, want %q", res.Fingerprint, k.owner.Fingerprint)
	}
	return res, nil
}

// claimAgain claims the key through the reader, using a transaction if the driver declares only
// ExactlyOnce.
func (k *storyKey) claimAgain() driver.ClaimResult {
	if declaresLeases.isMet(k.reader) {
		p := k.briefClaim()
		p.KeepSteps = len(k.steps) > 0
		return k.reader.claim(p)
	}
	p := withNewToken(k.owner)
	return k.reader.transact(p, k.reader.effectFunc(p, newID())).Claim
}

func (k *storyKey) isInFlight() error {
	_, err := k.retry(driver.DecisionInFlight)
	return err
}

func (k *storyKey) isUncertain() error {
	_, err := k.retry(driver.DecisionUncertain)
	return err
}

func (k *storyKey) hasTombstone() error {
	_, err := k.retry(driver.DecisionExpired)
	return err
}

func (k *storyKey) hasOutcome() error {
	res, err := k.retry(driver.DecisionCompleted)
	if err == nil && !bytes.Equal(res.Outcome, k.outcome) {
		return fmt.Errorf("the outcome is %q, want %q", res.Outcome, k.outcome)
	}
	return err
}

// continuesGeneration checks that a retry is granted the key in the same generation. Since it
// claims the key, it has to be a story's last check.
func (k *storyKey) continuesGeneration() error {
	res, err := k.retry(driver.DecisionClaimed)
	if err == nil && len(k.steps) > 0 && !res.StepsKept {
		return fmt.Errorf("StepsKept is false in attempt %d", res.Attempt)
	}
	return err
}

// isReserved returns an error if another request can claim the key.
func (k *storyKey) isReserved() error {
	other := k.briefClaim()
	other.Fingerprint = fingerprint("another request")
	if res := k.reader.claim(other); res.Decision == driver.DecisionClaimed {
		return fmt.Errorf("another request was granted the key, as attempt %d", res.Attempt)
	}
	return nil
}

// findUnfinished returns the key as Unfinished lists it.
func (k *storyKey) findUnfinished() (driver.UnfinishedKey, error) {
	r, _ := driver.As[driver.Resumer](k.reader.d)
	res, err := r.Unfinished(k.reader.ctx, driver.UnfinishedParams{Scope: k.key.Scope, Limit: 10})
	if err != nil {
		k.reader.Fatalf("Unfinished returned %v", err)
	}
	i := slices.IndexFunc(res.Keys, func(u driver.UnfinishedKey) bool { return u.Key == k.key })
	if i < 0 {
		return driver.UnfinishedKey{}, fmt.Errorf("the call is lost: Unfinished doesn't return the key %q", k.key.ID)
	}
	return res.Keys[i], nil
}

// isUnfinished returns an error unless the call can be resumed with its input, and only by its own
// request.
func (k *storyKey) isUnfinished() error {
	found, err := k.findUnfinished()
	if err != nil {
		return err
	}
	if !bytes.Equal(found.Input, k.input()) {
		return fmt.Errorf("the input is %q, want %q", found.Input, k.input())
	}
	return k.isReserved()
}
