package idemredis_test

import (
	"context"
	"fmt"
	"hash/crc32"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// relay is a rueidis client that hands each command to send, one at a time.
type relay struct {
	rueidis.Client

	send func(ctx context.Context, words []string) rueidis.RedisResult
}

func (r relay) Do(ctx context.Context, command rueidis.Completed) rueidis.RedisResult {
	return r.send(ctx, slices.Clone(command.Commands()))
}

func (r relay) DoMulti(ctx context.Context, commands ...rueidis.Completed) (replies []rueidis.RedisResult) {
	for _, command := range commands {
		replies = append(replies, r.Do(ctx, command))
	}
	return replies
}

func sendWords(ctx context.Context, c rueidis.Client, words ...string) rueidis.RedisResult {
	return c.Do(ctx, c.B().Arbitrary(words...).Build())
}

func failWith(ctx context.Context, c rueidis.Client, message string) rueidis.RedisResult {
	return sendWords(ctx, c, "EVAL", "return {err = ARGV[1]}", "0", message)
}

// A deployment is one or more servers that look like a single one to the client.
type deployment struct {
	client  rueidis.Client
	servers []rueidis.Client
}

var deployments = map[string]func(*testing.T) deployment{
	"one server": func(t *testing.T) deployment {
		t.Helper()
		server := spawn(t).dial()
		return deployment{server, []rueidis.Client{server}}
	},
	"a proxy that shards": func(t *testing.T) deployment {
		t.Helper()
		servers := []rueidis.Client{spawn(t).dial(), spawn(t).dial()}
		return deployment{relay{servers[0], func(ctx context.Context, words []string) rueidis.RedisResult {
			return sendWords(ctx, servers[crc32.ChecksumIEEE([]byte(words[3]))>>9&1], words...)
		}}, servers}
	},
	"a server that rejects keys in different slots": func(t *testing.T) deployment {
		t.Helper()
		server := spawn(t, "--cluster-enabled", "yes", "--cluster-port", strconv.Itoa(testenv.Port(t))).dial()
		do(t, server, "CLUSTER", "ADDSLOTSRANGE", "0", "16383")
		for !strings.Contains(fmt.Sprint(do(t, server, "CLUSTER", "INFO").ToString()), "cluster_state:ok") {
			time.Sleep(20 * time.Millisecond)
		}
		return deployment{server, []rueidis.Client{server}}
	},
}

// lifetimes returns the PTTL of each key with the prefix.
func (d deployment) lifetimes(t *testing.T, prefix string) map[string]int64 {
	t.Helper()
	lifetimes := make(map[string]int64)
	for _, server := range d.servers {
		names, err := do(t, server, "KEYS", prefix+"*").AsStrSlice()
		testenv.Must(t, err)
		for _, name := range names {
			if _, found := lifetimes[name]; found {
				t.Errorf("%q is on two servers", name)
			}
			lifetimes[name], err = do(t, server, "PTTL", name).AsInt64()
			testenv.Must(t, err)
		}
	}
	return lifetimes
}

const noExpiry = -1

func (d deployment) wantEveryKeyToExpire(t *testing.T, prefix string) {
	t.Helper()
	for name, millis := range d.lifetimes(t, prefix) {
		if millis == noExpiry || strings.Contains(name, "~begun:") {
			t.Errorf("%q is left, with a PTTL of %d", name, millis)
		}
	}
}

// A commandFault decides what happens to the command that comes offset places after the chosen one.
type commandFault func(ctx context.Context, c rueidis.Client, words []string, offset int) rueidis.RedisResult

var commandFaults = map[string]commandFault{
	"a crash": func(ctx context.Context, c rueidis.Client, _ []string, _ int) rueidis.RedisResult {
		return failWith(ctx, c, "ERR crashed")
	},
	"one failure": func(ctx context.Context, c rueidis.Client, words []string, offset int) rueidis.RedisResult {
		if offset == 0 {
			return failWith(ctx, c, "ERR failed")
		}
		return sendWords(ctx, c, words...)
	},
	"one lost reply": func(ctx context.Context, c rueidis.Client, words []string, offset int) rueidis.RedisResult {
		if reply := sendWords(ctx, c, words...); offset > 0 {
			return reply
		}
		return failWith(ctx, c, "ERR lost")
	},
}

// unknownScript makes a script run after the rest of its pipeline.
func unknownScript(ctx context.Context, c rueidis.Client, words []string, offset int) rueidis.RedisResult {
	if offset == 0 && words[0] == "EVALSHA" {
		words[1] = strings.Repeat("0", len(words[1]))
	}
	return sendWords(ctx, c, words...)
}

// atEachCommand runs a payment for each of its commands, with the fault at that command. The check
// receives a healthy store with the same records.
func (d deployment) atEachCommand(t *testing.T, fault commandFault, check func(*testStore, *payment, error)) {
	t.Helper()
	testenv.Must(t, newPayment("loads the scripts").run(setupOn(t, d.client)))
	for chosen, sent := 0, 1; chosen <= sent && !t.Failed(); chosen++ {
		sent = 0
		healthy, p := setupOn(t, d.client), newPayment("pay-"+strconv.Itoa(chosen))
		err := p.run(healthy.on(relay{d.client, func(ctx context.Context, words []string) rueidis.RedisResult {
			if sent++; sent <= chosen {
				return sendWords(ctx, d.client, words...)
			}
			return fault(ctx, d.client, words, sent-1-chosen)
		}}))
		check(healthy, p, err)
	}
}

// A payment is a resumable call with two steps, whose lease ends immediately.
type payment struct {
	claim      driver.ClaimParams
	generation int64 // 0 until the claim is granted
}

var paymentSteps = []string{"charge", "save"}

func newPayment(id string) *payment {
	p := &payment{claim: claimOf(id)}
	p.claim.Input, p.claim.Lease = []byte("500"), time.Microsecond
	p.claim.KeepSteps, p.claim.KeepBegunSteps = true, true
	return p
}

func (p *payment) run(b *testStore) error {
	res, err := b.Claim(b.t.Context(), p.claim)
	if err != nil {
		return err
	}
	p.generation = res.Generation
	for _, name := range paymentSteps {
		if err := p.runStep(b, name); err != nil {
			return err
		}
	}
	return testenv.ErrorOf(b.Complete(b.t.Context(), completionOf(p.claim, "paid")))
}

func (p *payment) stepClaim(name string) driver.ClaimParams {
	step := claimOf(p.claim.Key.ID + "/" + name)
	step.Step = &driver.StepOf{Key: p.claim.Key, Generation: p.generation, Name: name}
	return step
}

func (p *payment) runStep(b *testStore, name string) error {
	step := p.stepClaim(name)
	if err := b.tryClaim(step); err != nil {
		return err
	}
	completion := completionOf(step, "done")
	completion.Step, completion.StepBegun = step.Step, true
	return testenv.ErrorOf(b.Complete(b.t.Context(), completion))
}

func (b *testStore) isCompleted(k driver.Key) bool {
	b.t.Helper()
	res, err := b.Inspect(b.t.Context(), driver.InspectParams{Key: k})
	testenv.Must(b.t, err)
	return res.Record.State == driver.StateCompleted
}

func (p *payment) wantResumeToFindIt(b *testStore) {
	b.t.Helper()
	res, err := b.Unfinished(b.t.Context(), driver.UnfinishedParams{Scope: p.claim.Key.Scope, Limit: 10})
	testenv.Must(b.t, err)
	if began := p.generation != 0; began && !b.isCompleted(p.claim.Key) && len(res.Keys) != 1 {
		b.t.Errorf("%v began, but Resume finds %+v", p.claim.Key, res.Keys)
	}
}

// wantStepsToBeTracked checks that each stored step is listed, and that a review will find any step
// that has no expiry.
func (p *payment) wantStepsToBeTracked(b *testStore, lifetimes map[string]int64) {
	b.t.Helper()
	listed, err := b.Steps(b.t.Context(), driver.StepsParams{Key: p.claim.Key, Generation: p.generation})
	testenv.Must(b.t, err)
	_, isReviewed := lifetimes[b.prefix+"~review:"+strconv.Itoa(int(crc32.ChecksumIEEE([]byte(p.claim.Key.ID))%16))]

	for _, name := range paymentSteps {
		step := p.stepClaim(name).Key
		if !b.isCompleted(step) {
			continue
		}
		if !slices.ContainsFunc(listed.Steps, func(s driver.Step) bool { return s.Name == name }) {
			b.t.Errorf("%v is stored, but the list has %+v", step, listed.Steps)
		}
		switch expires := lifetimes[b.physical(step)] != noExpiry; {
		case expires && !b.isCompleted(p.claim.Key):
			b.t.Errorf("%v expires although its call is unfinished", step)
		case !expires && !isReviewed:
			b.t.Errorf("%v never expires, and has no entry in the review index", step)
		}
	}
}

func onEachDeployment(t *testing.T, test func(*testing.T, deployment)) {
	t.Helper()
	for name, deploy := range deployments {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, deploy(t))
		})
	}
}

func TestNoFaultHidesAPaymentOrLeaksAStep(t *testing.T) {
	t.Parallel()
	onEachDeployment(t, func(t *testing.T, d deployment) {
		t.Helper()
		for name, fault := range commandFaults {
			t.Log(name)
			d.atEachCommand(t, fault, func(b *testStore, p *payment, _ error) {
				p.wantResumeToFindIt(b)
				p.wantStepsToBeTracked(b, d.lifetimes(t, b.prefix))
			})
		}
	})
}

func TestPaymentLeavesNothingBehindIfAPipelineIsReordered(t *testing.T) {
	t.Parallel()
	onEachDeployment(t, func(t *testing.T, d deployment) {
		t.Helper()
		d.atEachCommand(t, unknownScript, func(b *testStore, p *payment, err error) {
			testenv.Must(t, err)
			d.wantEveryKeyToExpire(t, b.prefix)
			p.wantStepsToBeTracked(b, d.lifetimes(t, b.prefix))
		})
	})
}

func TestStepsExpireEvenIfAnotherProcessFinishedSome(t *testing.T) {
	t.Parallel()
	d := deployments["one server"](t)
	b, p := setupOn(t, d.client), newPayment("pay-1")
	p.generation = b.mustClaim(p.claim, driver.DecisionClaimed).Generation
	testenv.Must(t, p.runStep(b.on(d.client), "charge"))
	testenv.Must(t, p.runStep(b, "save"))
	b.mustComplete(p.claim, "paid")
	d.wantEveryKeyToExpire(t, b.prefix)
}

func TestStepThatFinishesAfterItsCallExpires(t *testing.T) {
	t.Parallel()
	d := deployments["one server"](t)
	b, p := setupOn(t, d.client), newPayment("pay-1")
	testenv.Must(t, p.run(b))
	testenv.Must(t, p.runStep(b, "late"))
	d.wantEveryKeyToExpire(t, b.prefix)
}

func TestRejectedShortcutIsNotRepeated(t *testing.T) {
	t.Parallel()
	d, rejected := deployments["a server that rejects keys in different slots"](t), 0
	b := setupOn(t, relay{d.client, func(ctx context.Context, words []string) rueidis.RedisResult {
		reply := sendWords(ctx, d.client, words...)
		if strings.Contains(fmt.Sprint(reply.Error()), "CROSSSLOT") {
			rejected++
		}
		return reply
	}})
	testenv.Must(t, newPayment("pay-1").run(b))
	if rejected != 1 {
		t.Errorf("the server rejected %d scripts, want 1", rejected)
	}
}

// The relay runs each script with a redis.call that fails for a key that isn't in KEYS.
func TestScriptsDeclareEveryKeyThatTheyTouch(t *testing.T) {
	t.Parallel()
	const guard = `local declared, real = {}, redis
for _, key in ipairs(KEYS) do declared[key] = true end
local function guarded(call)
  return function(name, key, ...)
    if not key then return call(name) end
    assert(declared[key], 'undeclared key')
    return call(name, key, ...)
  end
end
local redis = {call = guarded(real.call), pcall = guarded(real.pcall)}
`
	server := dial(t, standalone(t))
	b := setupOn(t, relay{server, func(ctx context.Context, words []string) rueidis.RedisResult {
		if words[0] == "EVALSHA" {
			return unknownScript(ctx, server, words, 0)
		}
		words[1] = guard + words[1]
		reply := sendWords(ctx, server, words...)
		testenv.Must(t, reply.Error())
		return reply
	}})
	testenv.Must(t, newPayment("pay-1").run(b))
}

func TestTimeoutDoesNotPauseShortcuts(t *testing.T) {
	t.Parallel()
	server, shortcuts := dial(t, standalone(t)), 0
	b := setupOn(t, relay{server, func(ctx context.Context, words []string) rueidis.RedisResult {
		if words[2] == "1" {
			return sendWords(ctx, server, words...)
		}
		shortcuts++
		return rueidis.NewErrorResult(os.ErrDeadlineExceeded)
	}})
	testenv.Must(t, newPayment("pay-1").run(b))
	if shortcuts < 2 {
		t.Errorf("the store tried %d shortcuts, want it to keep trying", shortcuts)
	}
}
