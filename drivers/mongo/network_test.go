package idemmongo_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/internal/testenv"
)

func TestCallSucceedsWithOneEffectWhicheverCommandIsCut(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		guarantee idem.Guarantee
		marker    string // a text that only this command contains
	}{
		{idem.AtMostOnce, "upsert"},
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
