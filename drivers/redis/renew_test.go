package idemredis_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// jammable is a rueidis client whose shared connections or blocking pool can be held up.
type jammable struct {
	rueidis.Client

	shared, pool sync.RWMutex // lock one to hold up its commands

	inPool       atomic.Int64
	sentToPool   atomic.Int64
	tookTwoConns atomic.Bool
}

// jam holds up a way until the returned function is called or the test ends.
func jam(t *testing.T, way *sync.RWMutex) (end func()) {
	t.Helper()
	way.Lock()
	end = sync.OnceFunc(way.Unlock)
	t.Cleanup(end)
	return end
}

func (j *jammable) Do(ctx context.Context, command rueidis.Completed) rueidis.RedisResult {
	return j.DoMulti(ctx, command)[0]
}

func (j *jammable) DoMulti(ctx context.Context, commands ...rueidis.Completed) []rueidis.RedisResult {
	way := &j.shared
	if commands[0].IsBlock() {
		way = &j.pool
		j.sentToPool.Add(1)
		if j.inPool.Add(1) > 1 {
			j.tookTwoConns.Store(true)
		}
		defer j.inPool.Add(-1)
	}
	way.RLock()
	defer way.RUnlock()
	return j.Client.DoMulti(ctx, commands...)
}

func renewalOf(p driver.ClaimParams) driver.RenewParams {
	return driver.RenewParams{Key: p.Key, Token: p.Token, Lease: time.Hour}
}

func (b *testStore) claimMany(n int) []driver.ClaimParams {
	b.t.Helper()
	claims := make([]driver.ClaimParams, n)
	for i := range claims {
		claims[i] = claimOf("pay-" + strconv.Itoa(i))
		b.mustClaim(claims[i], driver.DecisionClaimed)
	}
	return claims
}

func TestRenewalsOvertakeAFloodOnOneConnection(t *testing.T) {
	t.Parallel()
	test := func(t *testing.T, d deployment) {
		t.Helper()
		healthy, client := setupOn(t, d.client), &jammable{Client: d.client}
		claims, flooded := healthy.claimMany(200), healthy.on(client)
		jam(t, &client.shared)

		parallel(len(claims), func(i int) {
			res, err := flooded.Renew(t.Context(), renewalOf(claims[i]))
			stored, _ := healthy.Inspect(t.Context(), driver.InspectParams{Key: claims[i].Key})
			if err != nil || min(res.LeaseLeft, stored.Record.LeaseLeft) <= claims[i].Lease {
				t.Errorf("the renewal returned %+v, %v, and the stored lease has %v left", res, err, stored.Record.LeaseLeft)
			}
		})
		if client.tookTwoConns.Load() {
			t.Error("the renewals took two of the pool's connections at once")
		}
	}
	onEachDeployment(t, test)
	t.Run("a cluster", func(t *testing.T) {
		t.Parallel()
		test(t, deployment{client: dial(t, cluster(t))})
	})
}

// afterFlood returns a store whose renewals begin in the lane, and a claim that it holds.
func afterFlood(t *testing.T) (*testStore, *jammable, driver.ClaimParams) {
	t.Helper()
	healthy := setup(t)
	client := &jammable{Client: healthy.client}
	claim, b := healthy.claimMany(1)[0], healthy.on(client)
	defer jam(t, &client.shared)()
	b.mustHold(claim)
	return b, client, claim
}

func TestRenewalDoesNotDependOnASilentLane(t *testing.T) {
	t.Parallel()
	b, client, claim := afterFlood(t)
	jam(t, &client.pool)
	renewal := renewalOf(claim)
	renewal.Lease = 2 * time.Second // the lane has half of this time
	testenv.Must(t, testenv.ErrorOf(b.Renew(t.Context(), renewal)))
}

func TestShortLeaseIsNeverRenewedInTheLane(t *testing.T) {
	t.Parallel()
	b, client, claim := afterFlood(t)
	before := client.sentToPool.Load()
	renewal := renewalOf(claim)
	renewal.Lease = time.Second
	testenv.Must(t, testenv.ErrorOf(b.Renew(t.Context(), renewal)))
	if client.sentToPool.Load() != before {
		t.Error("the renewal took the lane")
	}
}

func TestLaneDoesNotRenewALostClaim(t *testing.T) {
	t.Parallel()
	b, _, held := afterFlood(t)
	lost := claimOf(held.Key.ID)
	parallel(100, func(i int) {
		claim := []driver.ClaimParams{held, lost}[i%2]
		_, err := b.Renew(t.Context(), renewalOf(claim))
		if want := []error{nil, driver.ErrLost}[i%2]; !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	})
}

func TestLaneIsNotUsedIfAHookMayChooseTenants(t *testing.T) {
	t.Parallel()
	type tenantKey struct{}
	server := dial(t, standalone(t))
	var withoutTenant atomic.Bool
	healthy := setupOn(t, server)
	claim := healthy.claimMany(1)[0]
	b := healthy.on(relay{server, func(ctx context.Context, words []string) rueidis.RedisResult {
		if ctx.Value(tenantKey{}) == nil {
			withoutTenant.Store(true)
		}
		time.Sleep(1200 * time.Millisecond) // late enough for the lane
		return sendWords(ctx, server, words...)
	}})

	ctx := context.WithValue(t.Context(), tenantKey{}, "shop")
	testenv.Must(t, testenv.ErrorOf(b.Inspect(ctx, driver.InspectParams{Key: claim.Key})))
	testenv.Must(t, testenv.ErrorOf(b.Renew(ctx, renewalOf(claim))))
	if withoutTenant.Load() {
		t.Error("the hook received a request without a tenant")
	}
}

func TestLaneLeavesADemotedServer(t *testing.T) {
	t.Parallel()
	server, p := through(t, standalone(t))
	healthy, client := setup(t), &jammable{Client: server}
	claim, b := healthy.claimMany(1)[0], healthy.on(client)
	endFlood := jam(t, &client.shared)
	b.mustHold(claim)
	endFlood()

	p.on(func(command []string) action {
		if slices.Contains(command, strconv.FormatInt(time.Hour.Microseconds(), 10)) {
			return action{reply: "-READONLY You can't write against a read only replica."}
		}
		return action{}
	})
	var err error
	sent := p.names(func() { _, err = b.Renew(t.Context(), renewalOf(claim)) })
	if err == nil || strings.Count(sent, "QUIT") != 2 {
		t.Errorf("got %v after %q, want an error, and a QUIT for both the lane and a shared connection", err, sent)
	}
}
