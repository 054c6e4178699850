package idemgoredis

import (
	"context"
	"crypto/rand"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/driverkit/batch"
	"github.com/idem-go/idem/internal/testenv"
)

type suffixKey struct{}

// lateHook appends a tenant's suffix to each script's key. It reads no context until it sees a
// pipeline, as if the service had only just loaded its tenants.
type lateHook struct {
	isSticky bool // a context without a tenant gets the previous one
	isLoaded atomic.Bool
	previous string
}

func (*lateHook) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h *lateHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		h.chooseTenant(ctx, command)
		return next(ctx, command)
	}
}

func (h *lateHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error {
		if isScript(commands[0]) {
			h.isLoaded.Store(true)
			h.chooseTenant(ctx, commands[0])
		}
		return next(ctx, commands)
	}
}

func isScript(command redis.Cmder) bool {
	return command.Name() == "evalsha" || command.Name() == "eval"
}

func (h *lateHook) chooseTenant(ctx context.Context, command redis.Cmder) {
	if !isScript(command) || !h.isLoaded.Load() {
		return
	}
	if suffix, ok := ctx.Value(suffixKey{}).(string); ok || !h.isSticky {
		h.previous = suffix
	}
	command.Args()[3] = fmt.Sprint(command.Args()[3], h.previous)
}

// storeWithLateHook returns a store whose next command is batched, and one without hooks.
func storeWithLateHook(t *testing.T, hook *lateHook) (hooked, plain *idemredis.Store) {
	t.Helper()
	prefix := idemredis.WithPrefix("test-" + rand.Text() + ":")
	dial := func() *redis.Client {
		options, err := redis.ParseURL(testenv.Backend(t, testenv.Redis))
		testenv.Must(t, err)
		client := redis.NewClient(options)
		t.Cleanup(func() { testenv.Must(t, client.Close()) })
		return client
	}
	plain, err := New(dial(), prefix)
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(plain.Claim(t.Context(), newClaim("loads the script"))))

	client := newPipeliningClient(singleNodeClient{client: dial(), contextReadDetector: newContextReadDetector()})
	client.client.AddHook(hook)
	client.tenantRouting.Answered()
	client.batcher = batch.New(batch.Limits{Lanes: 1}, client.sendBatch)
	hooked, err = idemredis.NewWithClient(client, prefix)
	testenv.Must(t, err)
	return hooked, plain
}

func newClaim(id string) driver.ClaimParams {
	return driver.ClaimParams{
		Key: driver.Key{Scope: "payments", ID: id}, Token: driver.Token([]byte(rand.Text())[:16]), Lease: time.Hour,
		OnLapse: driver.Uncertain, Guarantee: driver.AtMostOnce, Retention: time.Hour, Format: 1,
	}
}

func completionOf(p driver.ClaimParams) driver.CompleteParams {
	return driver.CompleteParams{Key: p.Key, Token: p.Token, To: driver.StateCompleted, Outcome: []byte("paid"), Retention: time.Hour, Format: 1}
}

func wantDecision(ctx context.Context, t *testing.T, store *idemredis.Store, p driver.ClaimParams, want driver.Decision) driver.ClaimResult {
	t.Helper()
	res, err := store.Claim(ctx, p)
	if res.Decision != want || err != nil {
		t.Fatalf("got %v, %v; want %v", res.Decision, err, want)
	}
	return res
}

// claimOnceFree waits for a stray claim to be undone, which can take longer than its call.
func claimOnceFree(t *testing.T, store *idemredis.Store, p driver.ClaimParams) driver.ClaimResult {
	t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; time.Sleep(10 * time.Millisecond) {
		res, err := store.Claim(t.Context(), p)
		testenv.Must(t, err)
		if res.Decision != driver.DecisionInFlight || time.Now().After(deadline) {
			return res
		}
	}
}

func TestPipelineNeitherReplaysNorBlocksTheDefaultTenantsKey(t *testing.T) {
	t.Parallel()
	for history, want := range map[string]driver.ClaimResult{
		"new":       {Decision: driver.DecisionClaimed, Attempt: 1},
		"released":  {Decision: driver.DecisionClaimed, Attempt: 2},
		"completed": {Decision: driver.DecisionCompleted, Attempt: 1},
	} {
		t.Run(history, func(t *testing.T) {
			t.Parallel()
			hooked, ann := storeWithLateHook(t, new(lateHook))
			switch earlier := newClaim("order"); history {
			case "released":
				wantDecision(t.Context(), t, ann, earlier, driver.DecisionClaimed)
				testenv.Must(t, testenv.ErrorOf(ann.Release(t.Context(), driver.ReleaseParams{Key: earlier.Key, Token: earlier.Token, Keep: time.Hour})))
			case "completed":
				wantDecision(t.Context(), t, ann, earlier, driver.DecisionClaimed)
				testenv.Must(t, testenv.ErrorOf(ann.Complete(t.Context(), completionOf(earlier))))
			}

			ofBob, p := context.WithValue(t.Context(), suffixKey{}, "@bob"), newClaim("order")
			wantDecision(ofBob, t, hooked, p, driver.DecisionClaimed)
			testenv.Must(t, testenv.ErrorOf(hooked.Complete(ofBob, completionOf(p))))
			if got := claimOnceFree(t, ann, newClaim("order")); got.Decision != want.Decision || got.Attempt != want.Attempt {
				t.Errorf("the default tenant got %v in attempt %d, want %v in %d", got.Decision, got.Attempt, want.Decision, want.Attempt)
			}
		})
	}
}

func TestResentClaimSurvivesIfThePipelineOrItsCleanupReachesTheCallersTenant(t *testing.T) {
	t.Parallel()
	for suffix, hook := range map[string]*lateHook{"": {}, "@bob": {isSticky: true}} {
		hooked, _ := storeWithLateHook(t, hook)
		ctx, p := context.WithValue(t.Context(), suffixKey{}, suffix), newClaim("order")
		wantDecision(ctx, t, hooked, p, driver.DecisionClaimed)
		testenv.Must(t, testenv.ErrorOf(hooked.Complete(ctx, completionOf(p))))
	}
}
