package tests_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// crowdedBank takes its time, and remembers how many requests and searches it had at once.
type crowdedBank struct {
	mu              sync.Mutex
	latency         time.Duration
	reply           func(order string) error
	now, most, paid int
}

func (b *crowdedBank) set(latency time.Duration, reply func(string) error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.latency, b.reply, b.most = latency, reply, 0
}

func (b *crowdedBank) ask(order string) error {
	b.mu.Lock()
	b.now++
	b.most = max(b.most, b.now)
	latency, reply := b.latency, b.reply
	b.mu.Unlock()

	time.Sleep(latency)
	err := reply(order)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.now--; err == nil {
		b.paid++
	}
	return err
}

func (b *crowdedBank) want(t *testing.T, paid, most int) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.paid != paid || b.most != most {
		t.Errorf("got %d payments and %d requests at once, want %d and %d", b.paid, b.most, paid, most)
	}
}

// backlog has payments that all received the same first reply.
type backlog struct {
	op   *idem.Operation
	bank crowdedBank
	log  testenv.Log
}

func newBacklog(t *testing.T, size int, firstReply func(string) error, opts ...idem.WrapOption) *backlog {
	t.Helper()
	b := new(backlog)
	b.op = stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, idem.WithLeaseTTL(lease), idem.WithLogger(b.log.Logger()))
	cards := idem.Provider{KeyPurpose: "cards", Deduplicates: true, SearchLag: time.Hour}
	pay, err := idem.Wrap(b.op, "charge", byID, func(ctx context.Context, order string) (bool, error) {
		return idem.StepWithLookup(ctx, "charge", cards,
			func(context.Context, string) (bool, error) { return true, b.bank.ask(order) },
			func(context.Context, string) (bool, bool, error) { return true, true, b.bank.ask(order) })
	}, append(opts, idem.UntilDone())...)
	testenv.Must(t, err)

	b.bank.set(0, firstReply)
	for _, order := range orders(size) {
		if _, err := pay(t.Context(), order); !errors.Is(err, idem.ErrPending) {
			t.Fatalf("got %v, want a pending payment", err)
		}
	}
	time.Sleep(lease)
	return b
}

func TestBacklogRunsExactlyAsManyCallsAtOnceAsItsLimitSays(t *testing.T) {
	t.Parallel()
	for _, limit := range []int{1, 5, 150} {
		synctest.Test(t, func(t *testing.T) {
			b := newBacklog(t, 3*limit, refuse, idem.WithConcurrentResumes(limit))
			b.bank.set(time.Second, accept)
			runInBackground(t, b.op.Resume)
			time.Sleep(5 * time.Second)
			b.bank.want(t, 3*limit, limit)
		})
	}
}

// A process runs one Resume for each tenant, and a scheduler's calls to ResumeOnce may overlap.
func TestStatedLimitCoversEveryResumeInTheProcess(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBacklog(t, 30, refuse, idem.WithConcurrentResumes(3))
		b.bank.set(time.Second, accept)
		runInBackground(t, b.op.Resume)
		var schedulers sync.WaitGroup
		for range 2 {
			schedulers.Go(func() { testenv.Must(t, b.op.ResumeOnce(t.Context())) })
		}
		schedulers.Wait()
		time.Sleep(time.Minute)
		b.bank.want(t, 30, 3)
	})
}

func TestStatedLimitAlsoCountsTheCallsThatOutlastALease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBacklog(t, 6, refuse, idem.WithConcurrentResumes(3))
		b.bank.set(5*lease, accept)
		runInBackground(t, b.op.Resume)
		time.Sleep(11 * lease)
		b.bank.want(t, 6, 3)
	})
}

func TestBurstOfWakesStaysWithinTheLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		b := newBacklog(t, 100, func(order string) error { return &idem.Waiting{ID: order} }, idem.WithConcurrentResumes(20))
		runInBackground(t, b.op.Resume)
		time.Sleep(10 * time.Minute)

		b.bank.set(time.Second, accept)
		var webhooks sync.WaitGroup
		for _, order := range orders(100) {
			webhooks.Go(func() { testenv.Must(t, b.op.Wake(t.Context(), "charge", order)) })
		}
		webhooks.Wait()
		time.Sleep(7 * time.Second)
		b.bank.want(t, 100, 20)
	})
}

func TestBacklogIsLoggedOnceIfOnlyItsLimitHoldsItUp(t *testing.T) {
	t.Parallel()
	failsOften := func(order string) error {
		if strings.HasSuffix(order, "1") || strings.HasSuffix(order, "2") {
			return errUnavailable
		}
		return nil
	}
	for name, c := range map[string]struct {
		size, lines int
		reply       func(string) error
	}{
		"three minutes of successes": {150, 1, accept},
		"half a minute of successes": {30, 0, accept},
		"an outage":                  {150, 0, refuse},
		"a struggling provider":      {150, 0, failsOften},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				b := newBacklog(t, c.size, refuse)
				b.bank.set(10*time.Second, c.reply)
				runInBackground(t, b.op.Resume)
				time.Sleep(4 * time.Minute)
				b.log.WantLines(t, c.lines, "WithConcurrentResumes", "function=charge", "limit=8")
			})
		})
	}
}

func TestLimitThatCouldHaveNoEffectIsRefusedAtStartup(t *testing.T) {
	t.Parallel()
	op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce)
	charge := func(context.Context, string) (bool, error) { return true, nil }
	for advice, err := range map[string]error{
		"at least 1":         testenv.ErrorOf(idem.Wrap(op, "none", byID, charge, idem.UntilDone(), idem.WithConcurrentResumes(0))),
		"requires UntilDone": testenv.ErrorOf(idem.Wrap(op, "plain", byID, charge, idem.WithConcurrentResumes(5))),
		"WithConcurrentJobs": testenv.ErrorOf(idem.Later(op, "job", byID, func(context.Context, string) error { return nil }, idem.WithConcurrentResumes(5))),
	} {
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), advice) {
			t.Errorf("got %v, want ErrConfig with %q", err, advice)
		}
	}
}
