package engine_test

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

// storeCondition is how a store treats requests.
type storeCondition string

const (
	storeHealthy    storeCondition = "healthy"
	storeSlow       storeCondition = "slow"
	storeRecovering storeCondition = "recovering" // the round trip shrinks steadily
	storeStalled    storeCondition = "stalled"    // requests take effect when the phase ends, even if their senders have left
	storeDown       storeCondition = "down"       // requests fail, and have no effect
)

// incidentPhase is a period in which the store has one condition.
type incidentPhase struct {
	Condition storeCondition
	End       time.Duration // since the start of the incident
	RoundTrip time.Duration // of a store that is slow, or begins to recover
}

// incident describes the load on a process, and what happens to its store meanwhile.
type incident struct {
	Guarantee     idem.Guarantee
	Lease         time.Duration
	Phases        []incidentPhase // after the last one, the store is healthy
	KeysPerSecond int
	CallTimeout   time.Duration
	TriesPerKey   int
	Shutdown      time.Duration // when the process stops taking calls, and drains
}

// randomIncident returns the incident of a seed. The seed does not determine the jitter of idem's
// own retries.
func randomIncident(seed uint64) incident {
	r := rand.New(rand.NewPCG(seed, 0))
	between := func(least, most time.Duration) time.Duration {
		return (least + time.Duration(r.Int64N(int64(most-least)))).Round(time.Millisecond)
	}
	guarantees := []idem.Guarantee{idem.AtMostOnce, idem.AtMostOnce, idem.AtLeastOnce}
	leases := []time.Duration{10 * time.Second, idem.DefaultLeaseTTL}
	conditions := []storeCondition{storeHealthy, storeSlow, storeSlow, storeRecovering, storeStalled, storeDown}

	in := incident{
		Guarantee:     guarantees[r.IntN(len(guarantees))],
		Lease:         leases[r.IntN(len(leases))],
		KeysPerSecond: 1 + r.IntN(100),
		CallTimeout:   between(50*time.Millisecond, time.Second),
		TriesPerKey:   1 + r.IntN(3),
	}
	var end time.Duration
	for range 1 + r.IntN(3) {
		end += between(time.Second, 20*time.Second)
		in.Phases = append(in.Phases, incidentPhase{
			Condition: conditions[r.IntN(len(conditions))], End: end, RoundTrip: between(100*time.Millisecond, 2*time.Second),
		})
	}
	in.Shutdown = end + 5*time.Second
	if r.IntN(2) == 0 {
		in.Shutdown = between(0, end)
	}
	return in
}

// end returns when the store is healthy for good.
func (in *incident) end() time.Duration { return in.Phases[len(in.Phases)-1].End }

// transit is what happens to one request.
type transit struct {
	request, reply time.Duration // how long each is on its way
	refused        bool
}

// transitAt returns what happens to a request that is sent at the given time of the incident.
func (in *incident) transitAt(now time.Duration) transit {
	var start time.Duration
	for _, p := range in.Phases {
		switch {
		case now >= p.End:
			start = p.End
		case p.Condition == storeSlow:
			return transit{request: p.RoundTrip / 2, reply: p.RoundTrip / 2}
		case p.Condition == storeRecovering:
			return transit{reply: time.Duration(float64(p.RoundTrip) * float64(p.End-now) / float64(p.End-start))}
		case p.Condition == storeStalled: // the requests that have waited arrive in any order
			return transit{request: p.End - now + rand.N(time.Millisecond), reply: time.Millisecond}
		default:
			return transit{reply: time.Millisecond, refused: p.Condition == storeDown}
		}
	}
	return transit{reply: time.Millisecond}
}

// incidentStore is a store as one process reaches it during an incident. It has no pool, and the
// load does not slow it down.
type incidentStore struct {
	driver.Driver

	incident     *incident
	start        time.Time
	processEnded atomic.Bool
}

// sendDuringIncident delivers a request after its delay, even if ctx has ended by then.
func sendDuringIncident[P, R any](ctx context.Context, s *incidentStore, send func(context.Context, P) (R, error), p P) (none R, _ error) {
	way := s.incident.transitAt(time.Since(s.start))
	if way.refused || s.processEnded.Load() {
		return none, spy.ErrCut
	}

	replies := make(chan wait.Reply[R], 1)
	time.AfterFunc(way.request, func() {
		res, err := send(context.WithoutCancel(ctx), p)
		time.AfterFunc(way.reply, func() { replies <- wait.Reply[R]{Result: res, Err: err} })
	})
	select {
	case r := <-replies:
		return r.Result, r.Err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

func (s *incidentStore) Claim(ctx context.Context, p driver.ClaimParams) (driver.ClaimResult, error) {
	return sendDuringIncident(ctx, s, s.Driver.Claim, p)
}

func (s *incidentStore) Complete(ctx context.Context, p driver.CompleteParams) (driver.CompleteResult, error) {
	return sendDuringIncident(ctx, s, s.Driver.Complete, p)
}

func (s *incidentStore) Release(ctx context.Context, p driver.ReleaseParams) (driver.ReleaseResult, error) {
	return sendDuringIncident(ctx, s, s.Driver.Release, p)
}

func (s *incidentStore) Renew(ctx context.Context, p driver.RenewParams) (driver.RenewResult, error) {
	return sendDuringIncident(ctx, s, s.Driver.Renew, p)
}
