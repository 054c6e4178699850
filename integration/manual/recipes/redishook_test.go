package recipes_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemgoredis "github.com/idem-go/idem/drivers/redis/goredis"
	"github.com/idem-go/idem/internal/protocol/resume"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// A prefixHook adds a prefix to the keys of a go-redis client's commands, as services do to share a
// server.
type prefixHook string

func (prefixHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h prefixHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.prefixKeys(cmd)
		return next(ctx, cmd)
	}
}

func (h prefixHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		for _, cmd := range cmds {
			h.prefixKeys(cmd)
		}
		return next(ctx, cmds)
	}
}

func (h prefixHook) prefixKeys(cmd redis.Cmder) {
	var keys []any
	switch args := cmd.Args(); cmd.Name() {
	case "eval", "evalsha":
		keys = args[3:][:must(strconv.Atoi(fmt.Sprint(args[2])))]
	case "get", "set", "del", "zadd", "zrem", "zrange", "zrangebyscore":
		keys = args[1:2]
	}
	for i, key := range keys {
		keys[i] = fmt.Sprintf("%s%s", h, key)
	}
}

func TestPrefixFromVerifysWarningReplacesAHookAndKeepsItsRecords(t *testing.T) {
	t.Parallel()
	ctx, place, bank := t.Context(), allstores.NewPlace(t, testenv.Redis), new(provider)
	hook := prefixHook(place.Table + ":shop:")
	pay := func(ctx context.Context, order string) (string, error) { return bank.pay(stepKey(ctx), order) }
	dial := func() *redis.Client {
		client := redis.NewClient(must(redis.ParseURL(place.DSN)))
		t.Cleanup(func() { client.Close() })
		return client
	}
	deploy := func(store *idemredis.Store) (orders, jobs *idem.Operation, enqueue orderFunc, warnings string) {
		quiet := idem.WithLogger(new(testenv.Log).Logger())
		orders = stores.Operation(t, "orders", store, idem.AtMostOnce, declines, quiet)
		jobs = stores.Operation(t, "jobs", store, idem.AtLeastOnce, quiet)
		enqueue = must(idem.Later(jobs, "pay", orderAsKey, func(ctx context.Context, order string) error { return testenv.ErrorOf(pay(ctx, order)) }))
		return orders, jobs, enqueue, strings.Join(must(store.Verify(ctx, driver.VerifyParams{})).Warnings, "\n")
	}
	sendOrders := func(orders *idem.Operation, wantForJam error) {
		send := executeOn(orders, pay)
		expect(t, "the paid order's receipt", must(send(ctx, "tea")), "id of tea")
		expect(t, "the second order is declined", errors.Is(testenv.ErrorOf(send(ctx, "cake")), errDeclined), true)
		expect(t, "the third order has no outcome", errors.Is(testenv.ErrorOf(send(ctx, "jam")), wantForJam), true)
		testenv.Must(t, orders.Drain(ctx))
	}

	hooked := dial()
	hooked.AddHook(hook)
	orders, jobs, enqueue, warnings := deploy(must(idemgoredis.New(hooked)))
	expect(t, "Verify names the changed key", strings.Contains(warnings, `"idem:verify" to "`+string(hook)+`idem:verify"`), true)
	bank.next(none, decline, lostReply, lostRequest)
	sendOrders(orders, errTimeout)
	testenv.Must(t, enqueue(ctx, "milk"))
	testenv.Must(t, jobs.Drain(ctx))

	bank.forgetKeys()
	orders, jobs, _, warnings = deploy(must(idemgoredis.New(dial(), idemredis.WithPrefix(string(hook)+"idem:"))))
	expect(t, "Verify's warnings", warnings, "")
	sendOrders(orders, idem.ErrOutcomeUnknown)
	testenv.Must(t, jobs.ResumeOnce(resume.OneRound(ctx))) // skips the backoff
	expect(t, "charges", bank.charges(), "tea, jam, milk")

	var unknown []string
	for outcome, err := range orders.Unknown(ctx) {
		testenv.Must(t, err)
		unknown = append(unknown, outcome.Key)
	}
	expect(t, "unknown outcomes", strings.Join(unknown, ", "), "jam")
}
