package idemdynamodb

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/driverkit/moving"
	"github.com/idem-go/idem/internal/driverkit/record"
)

var errStillHeld = errors.New("it still holds the key, which lasts until its lease expires if its process crashed")

// AwaitCommits implements [driver.Mover]. It scans the table for the items that transactions hold.
func (s *Store) AwaitCommits(ctx context.Context, p driver.AwaitCommitsParams) error {
	space := moving.SpaceOf(p.KeySpace)
	var giveUpAt time.Time
	for a, err := range s.scanAll(ctx, dynamodb.ScanInput{FilterExpression: aws.String("attribute_exists(" + attrHeldUntil + ")")}) {
		if err != nil {
			return err
		}
		if !space.Has(keyIn(a).Scope) {
			continue
		}
		if giveUpAt.IsZero() {
			giveUpAt = time.Now().Add(p.Timeout)
		}
		held, err := decodeItem(a)
		if err == nil {
			err = s.awaitHold(ctx, &held, giveUpAt)
		}
		if err != nil {
			return fmt.Errorf("idemdynamodb: waiting for the transaction of %s: %w", &driver.Entry{Key: keyIn(a)}, err)
		}
	}
	return nil
}

// awaitHold waits until the item's transaction can't commit anymore. A stalled one still can after its hold
// expires, so awaitHold then rewrites the item, as a duplicate's claim would.
func (s *Store) awaitHold(ctx context.Context, held *item, giveUpAt time.Time) error {
	dropIfExpired := func(it *item, c record.Clock) (p plan[bool], _ error) {
		isSameHold := it.hold.exists() && it.hold.token == held.hold.token
		p.answer = !isSameHold || !it.hold.lasts(c)
		if isSameHold && p.answer {
			p.next = it.withRecord(it.Record)
		}
		return p, nil
	}
	for attempt := 1; ; attempt++ {
		hasEnded, _, err := updateFromGuess(ctx, s, held.key, nil, dropIfExpired)
		if hasEnded || err != nil {
			return err
		}
		if time.Now().After(giveUpAt) || !wait.Sleep(ctx, retryBackoff.Jittered(attempt)) {
			return cmp.Or(ctx.Err(), errStillHeld)
		}
	}
}
