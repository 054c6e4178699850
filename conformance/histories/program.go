package histories

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
)

const (
	keyScope        = "histories"
	recordFormat    = 1
	recordRetention = time.Hour // longer than any history takes
	faultRate       = 0.08      // the share of calls with a fault
)

// injectedFaults lists the faults that are injected into calls. In addition, [client.makeCall]
// gives some calls a very short timeout.
var injectedFaults = []faults.CallFault{{Before: true}, {After: true}, {After: true}, {Delay: 3 * time.Millisecond}}

// fingerprints lists the fingerprints that claims choose from. One is repeated, so that claims
// often match, and one has the bit that [driver.SameFingerprint] ignores in a prefix.
var fingerprints = []string{"v1: a", "v1: a", "v1: a", "v1: b", "\xf61: c", "", "v2: a"}

// history records the calls made for one key.
type history struct {
	seed      uint64
	key       driver.Key
	startedAt time.Time

	mu          sync.Mutex
	tokens      []driver.Token // in the order of tokenNames
	clientCount int            // the number of clients, including those that replace a crashed one
	calls       []call
	results     []callResult
}

func newHistory(seed uint64, id string) *history {
	return &history{seed: seed, key: driver.Key{Scope: keyScope, ID: id}, startedAt: time.Now()}
}

// client is one simulated process in a history.
type client struct {
	*history

	d             driver.Driver
	rng           *rand.Rand
	id            int
	handleIndex   int
	token         byte // the latest claim's token
	holdsKey      bool // whether the client believes that it owns the key
	previousToken byte // an earlier claim's token
	leases        []time.Duration
	onLapse       driver.OnLapse
}

// runRandomClients runs the random program generated from h.seed. All clients run at the same time.
func (h *history) runRandomClients(ctx context.Context, handles []driver.Driver, caps driver.Capabilities) {
	rng := rand.New(rand.NewPCG(h.seed, 0))
	count, lapses := 2+rng.IntN(3), driver.TakeOver
	if caps.Guarantees.Has(driver.AtMostOnce) && (rng.IntN(4) == 0 || !caps.Guarantees.Has(driver.AtLeastOnce)) {
		lapses = driver.Uncertain
	}
	var wg sync.WaitGroup
	for range count {
		seed := rng.Uint64()
		c := &client{
			history: h, rng: rand.New(rand.NewPCG(seed, 1)), id: h.newClientID(), handleIndex: rng.IntN(len(handles)),
			onLapse: lapses, leases: []time.Duration{3 * time.Millisecond, 10 * time.Millisecond, 40 * time.Millisecond},
		}
		c.d = faults.Inject(handles[c.handleIndex], faults.Seeded(seed, faultRate, injectedFaults...))
		steps := 4 + rng.IntN(6)
		wg.Go(func() {
			c.pause(2 * time.Millisecond)
			for range steps {
				c.step(ctx)
			}
		})
	}
	wg.Wait()
}

// step takes one random action: the client crashes, pauses, or makes a call.
func (c *client) step(ctx context.Context) {
	n := c.rng.IntN(100)
	switch {
	case n < 10: // the client crashes, and another process replaces it
		c.crash()
	case n < 25:
		c.pause(20 * time.Millisecond) // leases expire
	case n < 35 && c.previousToken != 0: // a previous owner returns
		c.makeCall(ctx, []method{methodRenew, methodComplete, methodRelease, methodClaim}[c.rng.IntN(4)], c.previousToken)
	case !c.holdsKey:
		if c.token == 0 || c.rng.IntN(5) > 0 {
			c.previousToken, c.token = c.token, c.newToken()
		}
		c.makeCall(ctx, methodClaim, c.token)
	case n < 45:
		c.makeCall(ctx, methodClaim, c.token) // repeats the claim
	case n < 65:
		c.makeCall(ctx, methodRenew, c.token)
	case n < 83:
		c.makeCall(ctx, methodRelease, c.token)
	case n < 87:
		c.makeCall(ctx, methodCompleteUncertain, c.token)
	default:
		c.makeCall(ctx, methodComplete, c.token)
	}
}

func (c *client) pause(most time.Duration) { time.Sleep(time.Duration(c.rng.Int64N(int64(most)))) }

func (c *client) crash() {
	c.previousToken, c.token, c.holdsKey, c.id = c.token, 0, false, c.newClientID()
}

// makeCall makes one call and uses the result to update whether the client believes it holds the
// key.
func (c *client) makeCall(ctx context.Context, m method, token byte) {
	one := call{client: c.id, handleIndex: c.handleIndex, method: m, token: token}
	switch m {
	case methodClaim:
		one.onLapse = c.onLapse
		one.lease = c.leases[c.rng.IntN(len(c.leases))]
		one.fingerprint = fingerprints[c.rng.IntN(len(fingerprints))]
	case methodRenew:
		one.lease = c.leases[c.rng.IntN(len(c.leases))]
	case methodComplete:
		one.outcome = fmt.Sprintf("outcome %d", c.rng.IntN(100))
	case methodCompleteUncertain, methodRelease:
	}
	if c.rng.IntN(20) == 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Duration(c.rng.Int64N(int64(3*time.Millisecond))))
		defer cancel()
	}
	result := c.sendAndRecord(ctx, c.d, one)
	switch {
	case result.effectIsUnknown(): // the call may still take effect, so the timeline attributes later calls to a new client
		c.id = c.newClientID()
	case token == c.token && m == methodClaim:
		c.holdsKey = result.claim.Decision == driver.DecisionClaimed
	case token == c.token && (m != methodRenew || result.lost):
		c.holdsKey = false
	}
}

// sendAndRecord makes a call and adds it to the history along with its result.
func (h *history) sendAndRecord(ctx context.Context, d driver.Driver, c call) callResult {
	c.start = time.Since(h.startedAt)
	result := h.send(ctx, d, c)
	c.end = time.Since(h.startedAt)
	switch {
	case errors.Is(result.err, driver.ErrLost):
		result = callResult{lost: true}
	case errors.Is(result.err, driver.ErrConflict), errors.Is(result.err, driver.ErrBusy):
		return result // the call definitely changed nothing
	case result.err != nil:
		c.end = unboundedTime
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.calls, h.results = append(h.calls, c), append(h.results, result)
	return result
}

func (h *history) send(ctx context.Context, d driver.Driver, c call) (result callResult) {
	token := h.tokenOf(c.token)
	switch c.method {
	case methodClaim:
		guarantee := driver.AtLeastOnce
		if c.onLapse == driver.Uncertain {
			guarantee = driver.AtMostOnce
		}
		result.claim, result.err = d.Claim(ctx, driver.ClaimParams{
			Key: h.key, Token: token, Fingerprint: []byte(c.fingerprint), Lease: c.lease, OnLapse: c.onLapse,
			Guarantee: guarantee, Retention: recordRetention, Format: recordFormat,
		})
	case methodRenew:
		var res driver.RenewResult
		res, result.err = d.Renew(ctx, driver.RenewParams{Key: h.key, Token: token, Lease: c.lease})
		result.leaseLeft = res.LeaseLeft
	case methodComplete, methodCompleteUncertain:
		p := driver.CompleteParams{Key: h.key, Token: token, To: driver.StateUncertain, Retention: recordRetention, Format: recordFormat}
		if c.method == methodComplete {
			p.To, p.Outcome = driver.StateCompleted, []byte(c.outcome)
		}
		var res driver.CompleteResult
		res, result.err = d.Complete(ctx, p)
		result.alreadyCompleted = res.Already
	case methodRelease:
		_, result.err = d.Release(ctx, driver.ReleaseParams{Key: h.key, Token: token, Keep: recordRetention})
	}
	return result
}

// tokenNames supplies a one-letter name for each token. No program has more steps than there are
// letters.
const tokenNames = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ"

func (h *history) newToken() byte {
	h.mu.Lock()
	defer h.mu.Unlock()
	var t driver.Token
	for i := range t {
		t[i] = byte(rand.Uint32())
	}
	h.tokens = append(h.tokens, t)
	return tokenNames[len(h.tokens)-1]
}

func (h *history) tokenOf(name byte) driver.Token {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.tokens[strings.IndexByte(tokenNames, name)]
}

func (h *history) newClientID() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.clientCount++
	return h.clientCount - 1
}
