package idemmongo_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"go.mongodb.org/mongo-driver/v2/bson"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestCallSucceedsWithOneEffectWhicheverCommandIsCut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		guarantee idem.Guarantee
		marker    string // a text that only this command contains
	}{
		{idem.AtMostOnce, "$facet"},
		{idem.AtMostOnce, "claimedAt"},
		{idem.AtMostOnce, "outcome"},
		{idem.ExactlyOnce, "singleBatch"},
		{idem.ExactlyOnce, "upsert"},
		{idem.ExactlyOnce, "insert"},
		{idem.ExactlyOnce, "outcome"},
		{idem.ExactlyOnce, "commitTransaction"},
	} {
		for _, lost := range []string{"request", "reply"} {
			t.Run(fmt.Sprint(c.guarantee, "/", c.marker, "/", lost), func(t *testing.T) {
				t.Parallel()
				opts := at(t, testenv.Mongo)
				proxy := throughProxies(t, opts)[0]
				a := newApp(t, opts)

				const wantCuts = 2 // the client repeats some commands once by itself
				var cuts atomic.Int32
				sent := false
				proxy.Handle(func(m faults.Message) faults.Fault {
					request := m.Direction == faults.ToServer
					sent = sent || request && bytes.Contains(m.Data, []byte(c.marker))
					if !sent || cuts.Load() == wantCuts || request != (lost == "request") {
						return faults.Pass
					}
					sent = false
					cuts.Add(1)
					return faults.CutBefore
				})

				op := on(t, "cut", a.store, c.guarantee)
				for range 2 {
					testenv.Must(t, call(t.Context(), "key", a.write("effect"), op))
				}
				a.wantEffects("effect")
				if cuts.Load() == 0 {
					t.Error("no connection was cut")
				}
			})
		}
	}
}

func TestKeyIsFreeAtOnceWhenTheRouterOfItsTransactionIsGone(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it needs two routers")
	loseRouterInFunction(t, nil)
	loseRouterInFunction(t, errDeclined)
}

func loseRouterInFunction(t *testing.T, returns error) {
	t.Helper()
	opts := at(t, testenv.MongoSharded)
	proxies := throughProxies(t, opts)
	a := newApp(t, opts)

	var router atomic.Pointer[faults.Proxy]
	for _, proxy := range proxies {
		proxy.Handle(func(m faults.Message) faults.Fault {
			if bytes.Contains(m.Data, []byte("startTransaction")) {
				router.CompareAndSwap(nil, proxy)
			}
			return faults.Pass
		})
	}

	loseRouter := sync.OnceFunc(func() { _ = router.Load().Close() })
	wantError(t, call(t.Context(), "key", func(ctx context.Context) error {
		defer loseRouter()
		return errors.Join(a.write("effect")(ctx), returns)
	}, a.exactly), returns)

	testenv.Must(t, call(t.Context(), "key", a.write("effect"), a.exactly))
	a.wantEffects("effect")
}

func TestCommandThatArrivesAfterItsCallWasCancelledLocksNothing(t *testing.T) {
	t.Parallel()
	server := testenv.Mongo
	if testenv.All() {
		server = testenv.MongoSharded
	}
	opts := at(t, server)
	proxies := throughProxies(t, opts)
	a := newApp(t, opts)

	type command struct {
		host string
		data []byte
	}
	for round := range 16 { // the record is on the shard of the effects, or on the other one
		marker := []string{"upsert", "insert"}[round%2]
		ctx, cancel := context.WithCancel(t.Context())
		delayed := make(chan command, 1)
		for i, proxy := range proxies {
			proxy.Handle(func(m faults.Message) faults.Fault {
				if ctx.Err() != nil || m.Direction != faults.ToServer || !bytes.Contains(m.Data, []byte(marker)) {
					return faults.Pass
				}
				delayed <- command{opts.Hosts[i], bytes.Clone(m.Data)}
				cancel()
				return faults.Stall
			})
		}
		transact := func(ctx context.Context) (driver.TransactResult, error) {
			p := claimOf(strconv.Itoa(round))
			return a.store.Transact(ctx, driver.TransactParams{Claim: p}, func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
				_, err := a.effects.InsertOne(ctx, bson.M{"_id": round})
				return completionOf(p), err
			})
		}

		_, err := transact(ctx)
		wantError(t, err, context.Canceled)
		cancel()
		late := <-delayed
		deliver(t, late.host, late.data)

		if res, err := transact(t.Context()); err != nil || res.Claim.Decision != driver.DecisionClaimed {
			t.Fatalf("after a late %s, the retry returned %v, %v; want it to run", marker, res.Claim.Decision, err)
		}
	}
}

// deliver sends a command, and waits for its reply.
func deliver(t *testing.T, host string, command []byte) {
	t.Helper()
	conn, err := new(net.Dialer).DialContext(t.Context(), "tcp", host)
	testenv.Must(t, err)
	defer conn.Close()

	_, err = conn.Write(command)
	testenv.Must(t, err)
	_, err = conn.Read(make([]byte, 1))
	testenv.Must(t, err)
}
