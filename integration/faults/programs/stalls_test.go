package programs

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/base/wait"
)

// slowInspector is a driver whose Inspect takes the given time.
type slowInspector struct {
	driver.Driver

	delay time.Duration
}

func (d slowInspector) Inspect(ctx context.Context, _ driver.InspectParams) (driver.InspectResult, error) {
	wait.Sleep(ctx, d.delay)
	return driver.InspectResult{}, nil
}

func TestStallIsNoticedWhetherOrNotItHasEnded(t *testing.T) {
	t.Parallel()
	for delay, want := range map[time.Duration]bool{0: false, time.Second - stall/2: true, time.Hour: true} {
		synctest.Test(t, func(t *testing.T) {
			s := &store{drivers: [2]driver.Driver{slowInspector{delay: delay}}}
			began := time.Now()
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			time.AfterFunc(time.Second, func() {
				if got := s.stalledSince(began); got != want {
					t.Errorf("replies take %v: got a stall %v, want %v", delay, got, want)
				}
			})
			s.watch(ctx)
		})
	}
}

// committedRuns is a [database] in which the effects of these runs are committed.
type committedRuns struct {
	database

	runs []string
}

func (d committedRuns) committed(ctx context.Context, _ string) ([]string, error) {
	return d.runs, ctx.Err()
}

func TestNeitherAStallNorTheTimeLimitExcusesASecondEffectOfExactlyOnce(t *testing.T) {
	t.Parallel()
	for guarantee, want := range map[idem.Guarantee]bool{idem.ExactlyOnce: true, idem.AtLeastOnce: false} {
		w := &world{ledger: newLedger(), settings: []operation{{guarantee: guarantee}}}
		order := subject{key: "order"}
		w.store = &store{db: committedRuns{runs: []string{w.begin(order, new(action), time.Now()), w.begin(order, new(action), time.Now())}}}
		w.followUps.named = map[string]followUp{"a job that has not run": {by: later, accepted: true}}

		ctx, cancel := context.WithTimeout(t.Context(), 0)
		violation, _ := w.checkRules(ctx)
		cancel()
		if violation == "" || isSafetyViolation(violation) != want {
			t.Errorf("%v: got %q, want a violation that counts despite a stall: %v", guarantee, violation, want)
		}
	}
}

func TestStallExcusesACallThatRunsAgainAfterItsKeyWasForgotten(t *testing.T) {
	t.Parallel()
	l, order, onlyCall := newLedger(), subject{key: "order"}, new(action)
	first := l.begin(order, onlyCall, time.Now())
	l.excused(order, true)
	second := l.begin(order, onlyCall, time.Now())

	violation := l.violation([]operation{{guarantee: idem.ExactlyOnce}}, map[string]int{first: 1, second: 1})
	if violation == "" || isSafetyViolation(violation) {
		t.Errorf("got %q, want a violation that a stall excuses", violation)
	}
}
