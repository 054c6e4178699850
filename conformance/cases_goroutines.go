package conformance

import (
	"context"
	"errors"
	"fmt"
	"runtime/pprof"
	"strings"
	"time"

	"github.com/idem-go/idem/driver"
)

// These cases look for leaked goroutines. A goroutine inherits its creator's profiler labels, which
// distinguishes one case's goroutines from any in cases running at the same time. A connection pool
// may start a few goroutines when it opens a connection. Those are tolerated, because their number
// doesn't grow with each call.

var goroutineCases = []testCase{
	{
		"goroutines/calls-leave-none",
		"Claim, Renew, Complete, and Release don't leak goroutines, even when they're refused, are canceled, or time out.",
		needs{declaresLeases}, func(s *suite) { s.checkNoGoroutineLeak(s.callEveryMethod) },
	},
	{
		"goroutines/transactions-leave-none",
		"Transact doesn't leak goroutines, whether it commits, fails, replays an outcome, is canceled, or times out.",
		needs{declaresExactlyOnce}, func(s *suite) { s.checkNoGoroutineLeak(s.runEveryKindOfTransaction) },
	},
}

const (
	goroutineLabel       = "idem conformance case"
	callsPerRound        = 24
	leakThreshold        = callsPerRound / 2 // a round must leave fewer goroutines than this
	goroutineExitTimeout = longDuration      // how long goroutines may take to exit
)

// checkNoGoroutineLeak makes several rounds of calls and passes as soon as one round adds fewer
// than leakThreshold goroutines. It allows several rounds because the first ones may be filling
// connection pools.
func (s *suite) checkNoGoroutineLeak(call func(ctx context.Context, n int)) {
	label := newID()
	before := 0
	for round := range 3 {
		pprof.Do(s.ctx, pprof.Labels(goroutineLabel, label), func(ctx context.Context) {
			for n := range callsPerRound {
				call(ctx, round*callsPerRound+n)
			}
		})
		n := s.countRemainingGoroutines(label, before+leakThreshold)
		if n < before+leakThreshold {
			return
		}
		before = n
	}
	s.Errorf("after 3 rounds of %d calls, %d goroutines are left:\n%s", callsPerRound, before, goroutineStacks(label))
}

// countRemainingGoroutines counts the goroutines that carry label. It first waits up to about
// goroutineExitTimeout for the count to drop below enough.
func (s *suite) countRemainingGoroutines(label string, enough int) (n int) {
	for wait := time.Millisecond; ; wait *= 2 {
		n = 0
		for stack := range strings.SplitSeq(goroutineStacks(label), "\n\n") {
			var same int
			_, _ = fmt.Sscanf(stack, "%d @", &same)
			n += same
		}
		if n < enough || wait > goroutineExitTimeout/2 {
			return n
		}
		time.Sleep(wait)
	}
}

// goroutineStacks returns stack traces for the goroutines that carry label. Each trace starts with
// the number of goroutines that share it.
func goroutineStacks(label string) string {
	var all strings.Builder
	_ = pprof.Lookup("goroutine").WriteTo(&all, 1)   // never fails
	_, profile, _ := strings.Cut(all.String(), "\n") // the first line has the total
	var some []string
	for stack := range strings.SplitSeq(profile, "\n\n") {
		if strings.Contains(stack, label) {
			some = append(some, stack)
		}
	}
	return strings.Join(some, "\n\n")
}

// withEachContextEnding calls f four times: with a live context, one that's already canceled, one
// that's canceled during the call, and one with a short deadline.
func withEachContextEnding(ctx context.Context, f func(ctx context.Context)) {
	f(ctx)
	for _, end := range []func(cancel context.CancelFunc){
		func(cancel context.CancelFunc) { cancel() },
		func(cancel context.CancelFunc) { time.AfterFunc(100*time.Microsecond, cancel) },
	} {
		ctx, cancel := context.WithCancel(ctx)
		end(cancel)
		f(ctx)
		cancel()
	}
	ctx, cancel := context.WithTimeout(ctx, 200*time.Microsecond)
	defer cancel()
	f(ctx)
}

// callEveryMethod calls Claim, Renew, Complete, and Release. It ignores their results, which other
// cases check.
func (s *suite) callEveryMethod(ctx context.Context, n int) {
	p := s.claimParams()
	p.Key = key(fmt.Sprint("call ", n))
	withEachContextEnding(ctx, func(ctx context.Context) {
		_, _ = s.d.Claim(ctx, p)
		_, _ = s.d.Claim(ctx, withNewToken(p))
		_, _ = s.d.Renew(ctx, driver.RenewParams{Key: p.Key, Token: p.Token, Lease: longDuration})
		_, _ = s.d.Complete(ctx, completeParams(withNewToken(p)))
		_, _ = s.d.Release(ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token})
		p = withNewToken(p)
	})
	_, _ = s.d.Claim(ctx, p)
	_, _ = s.d.Complete(ctx, completeParams(p))
	_, _ = s.d.Claim(ctx, withNewToken(p))
}

func (s *suite) runEveryKindOfTransaction(ctx context.Context, n int) {
	id := fmt.Sprint("transaction ", n, " ", newID())
	p := exactlyOnceClaim(id)
	withEachContextEnding(ctx, func(ctx context.Context) {
		_, _ = s.transactOn(s.d, ctx, withNewToken(p), func(ctx context.Context, _ driver.ClaimResult) (driver.CompleteParams, error) {
			return driver.CompleteParams{}, errors.Join(errors.New("fn failed"), s.h.Effect(ctx, id))
		})
	})
	withEachContextEnding(ctx, func(ctx context.Context) {
		_, _ = s.transactOn(s.d, ctx, withNewToken(p), s.effectFunc(p, id))
	})
}
