package idemredis

import (
	"context"
	"errors"
	"strconv"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/driverkit/traits"
)

// batchingClient is a single-server [Client] that sends several callers' commands without their contexts. If a
// hook begins to choose tenants during such a batch, the commands reach the default tenant. The
// client then resends each with its caller's context, and returns the first reply's value as
// misrouted.
type batchingClient interface {
	DoBatched(ctx context.Context, commands ...Command) (replies []Reply, misrouted any)
}

func doBatched(ctx context.Context, c Client, command Command) (reply Reply, misrouted any) {
	if batching, ok := c.(batchingClient); ok {
		replies, misrouted := batching.DoBatched(ctx, command)
		return replies[0], misrouted
	}
	return c.Do(ctx, command)[0], nil
}

// undoStrayClaim undoes a claim that a batch made for the default tenant, where it would block that
// tenant's own call with the same key.
func (s *Store) undoStrayClaim(ctx context.Context, p *driver.ClaimParams, misrouted any, resentFence int64) {
	a, err := parseScriptReply(Reply{Value: misrouted})
	stray, err := parseClaimResult(a, err, p)
	// Both claims have the same token, so only the fence keeps the script from undoing the caller's
	// own, whichever tenant it reaches and however late.
	if err != nil || a.verdict != verdictOK || stray.Fence == resentFence {
		return
	}

	const unfinished, notBegun = false, true
	args := []string{
		string(p.Token[:]), microsArg(undoneClaimRetention), boolArg(unfinished), boolArg(notBegun), strconv.FormatInt(stray.Fence, 10),
	}
	batch.UndoStrayClaim(ctx, traits.Of(s).Log, func(ctx context.Context) error {
		if _, err := strayClaimScript.run(ctx, s.client, s.redisKey(p.Key), args); !errors.Is(err, driver.ErrLost) {
			return err
		}
		return nil
	})
}
