package idemgoredis_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

type tenantKey struct{}

// byTenant is a hook that puts the tenant of the context after the key of each script.
type byTenant struct{}

func (byTenant) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h byTenant) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		h.move(ctx, command)
		return next(ctx, command)
	}
}

func (h byTenant) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		for _, command := range commands {
			h.move(ctx, command)
		}
		return next(ctx, commands)
	}
}

func (byTenant) move(ctx context.Context, command redis.Cmder) {
	if name := command.Name(); name == "eval" || name == "evalsha" {
		command.Args()[3] = fmt.Sprint(command.Args()[3], "@", ctx.Value(tenantKey{}))
	}
}

func TestTenantsOfAHookShareNeitherPipelinesNorAnswers(t *testing.T) {
	t.Parallel()
	const tenants = 200
	client := dial(t, standalone(t))
	client.AddHook(byTenant{})
	// Until the first request reveals the hook, the other calls wait for it, which takes longer on
	// a busy machine.
	op, err := idem.New("payments", open(t, client), idem.AtLeastOnce, idem.WithWait(time.Minute))
	testenv.Must(t, err)

	var runs atomic.Int64
	pay := func(tenant int) {
		ctx := context.WithValue(t.Context(), tenantKey{}, tenant)
		got, err := idem.Execute(ctx, "order-7", func(context.Context) (int, error) {
			runs.Add(1)
			return tenant, nil
		}, idem.On(op))
		if err != nil || got != tenant {
			t.Errorf("tenant %d got %d, %v; want its own receipt", tenant, got, err)
		}
	}

	var crowd sync.WaitGroup
	for tenant := range tenants {
		crowd.Go(func() { pay(tenant) })
	}
	crowd.Wait()
	for tenant := range tenants {
		pay(tenant)
	}
	if runs.Load() != tenants {
		t.Errorf("got %d runs, want %d", runs.Load(), tenants)
	}
}

// panickingHook is a hook that panics for the commands that its function selects.
type panickingHook struct {
	byTenant

	panics func(context.Context, redis.Cmder) bool
}

func (h panickingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return h.byTenant.ProcessHook(func(ctx context.Context, command redis.Cmder) error {
		if h.panics(ctx, command) {
			panic("a mistake in the hook")
		}
		return next(ctx, command)
	})
}

func TestCallRunsOnceWhicheverCommandAHookPanicsFor(t *testing.T) {
	t.Parallel()
	for faulty, reached := int64(1), true; reached; faulty++ {
		var commands atomic.Int64
		client := dial(t, standalone(t))
		op := stores.Operation(t, "payments", open(t, client), idem.AtMostOnce, idem.WithWait(time.Minute))
		testenv.Must(t, client.Ping(t.Context()).Err())
		client.AddHook(panickingHook{panics: func(context.Context, redis.Cmder) bool { return commands.Add(1) == faulty }})

		runs := 0
		pay, err := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone), func(context.Context, string) (int, error) { runs++; return runs, nil })
		testenv.Must(t, err)
		for try := range 2 {
			_, err = pay(t.Context(), "order-7")
			testenv.Must(t, op.Drain(t.Context()))
			if try == 0 {
				reached = commands.Swap(faulty) >= faulty // the retry meets no panic
			}
		}
		if err != nil || runs != 1 {
			t.Fatalf("command %d: the retry got %v after %d runs, want one run", faulty, err, runs)
		}
	}
}

func TestNewJobWaitsForResumeIfAHookPanicsWithoutItsTenant(t *testing.T) {
	t.Parallel()
	client := dial(t, standalone(t))
	client.AddHook(panickingHook{panics: func(ctx context.Context, command redis.Cmder) bool {
		return strings.HasPrefix(command.Name(), "eval") && ctx.Value(tenantKey{}) == nil
	}})
	op := stores.Operation(t, "events", open(t, client), idem.AtLeastOnce)
	var runs []any
	announce, err := idem.Later(op, "announce", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) error {
		runs = append(runs, ctx.Value(tenantKey{}))
		return nil
	})
	testenv.Must(t, err)

	ofTenant := context.WithValue(t.Context(), tenantKey{}, "acme")
	testenv.Must(t, announce(ofTenant, "order-7"))
	testenv.Must(t, op.Drain(t.Context()))
	testenv.Must(t, op.ResumeOnce(ofTenant))
	if len(runs) != 1 || runs[0] != "acme" {
		t.Errorf("the job ran for %v, want one run for acme", runs)
	}
}
