package level_test

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
)

const order = "order-7"

var errSoldOut = errors.New("sold out")

// A history is what happens to one payment, at random. Requests and replies are lost, the process crashes, the
// item sells out, clients retry, Resume runs, an operator settles what's unknown, and days pass.
type history struct {
	t      *testing.T
	random *rand.Rand
	store  *spy.Driver

	charges   int
	chargedAt map[string]time.Time // the provider remembers a key for a day
	isSoldOut bool
}

func (h *history) oneIn(n int) bool { return h.random.IntN(n) == 0 }

func (h *history) send(_ context.Context, key string) (bool, error) {
	if h.oneIn(4) {
		return false, context.DeadlineExceeded
	}
	if at, ok := h.chargedAt[key]; !ok || key == "" || time.Since(at) > 24*time.Hour {
		h.charges, h.chargedAt[key] = h.charges+1, time.Now()
	}
	if h.oneIn(4) { // the process crashes
		h.store.Set(&h.store.CompleteHook, spy.Fails)
		h.store.Set(&h.store.ReleaseHook, spy.Fails)
	}
	if h.oneIn(4) {
		return true, nil
	}
	return false, context.DeadlineExceeded
}

func (h *history) chargeWithoutKey(ctx context.Context, _ string) (bool, error) {
	return h.send(ctx, "")
}

func (h *history) chargeInStep(ctx context.Context, _ string) (bool, error) {
	return idem.Step(ctx, "charge", func(ctx context.Context) (bool, error) {
		attempt, _ := idem.FromContext(ctx)
		return h.send(ctx, attempt.StepKey("provider"))
	})
}

func (h *history) chargeUnlessSoldOut(ctx context.Context, id string) (bool, error) {
	if h.isSoldOut {
		return false, errSoldOut
	}
	return h.chargeInStep(ctx, id)
}

func (h *history) chargeWithLookup(ctx context.Context, _ string) (bool, error) {
	find := func(context.Context, string) (bool, bool, error) { return true, h.charges > 0, nil }
	return idem.StepWithLookup(ctx, "charge", idem.Provider{KeyPurpose: "provider", Deduplicates: true, SearchLag: time.Minute}, h.send, find)
}

// chargeAndShip has a charge that always succeeds, so only its step's record keeps it from repeating.
func (h *history) chargeAndShip(ctx context.Context, _ string) (bool, error) {
	_, err := idem.Step(ctx, "charge", func(context.Context) (bool, error) {
		h.charges++
		return true, nil
	})
	if err == nil && !h.oneIn(4) {
		err = context.DeadlineExceeded
	}
	return err == nil, err
}

func (h *history) finding(context.Context, string) (idem.Outcome, error) {
	if h.charges > 0 {
		return idem.Succeeded(true), nil
	}
	return idem.NotRun(), nil
}

// A program is one way to take the payment.
type program struct {
	guarantee idem.Guarantee
	needs     []string // nil: a complete driver
	fn        func(*history, context.Context, string) (bool, error)
	opts      func(*history) []idem.OperationOption
	wrap      []idem.WrapOption
	isJob     bool
}

func options(opts ...idem.OperationOption) func(*history) []idem.OperationOption {
	return func(*history) []idem.OperationOption { return opts }
}

var (
	window    = options(idem.WithRerunWindow(23 * time.Hour))
	untilDone = []idem.WrapOption{idem.UntilDone()}
)

var programs = map[string]program{
	"UntilDone": {guarantee: idem.AtLeastOnce, fn: (*history).chargeUnlessSoldOut, opts: options(), wrap: untilDone},
	"lookup":    {guarantee: idem.AtLeastOnce, fn: (*history).chargeWithLookup, opts: options(), wrap: untilDone},
	"Resumable": {guarantee: idem.AtLeastOnce, fn: (*history).chargeAndShip, opts: options(), wrap: []idem.WrapOption{idem.Resumable()}},
	"job":       {guarantee: idem.AtLeastOnce, fn: (*history).chargeAndShip, opts: options(), isJob: true},
	"window":    {guarantee: idem.AtLeastOnce, fn: (*history).chargeInStep, opts: window},

	"steps":      {guarantee: idem.AtLeastOnce, needs: []string{"AtLeastOnce"}, fn: (*history).chargeAndShip, opts: options()},
	"AtMostOnce": {guarantee: idem.AtMostOnce, needs: []string{"AtMostOnce"}, fn: (*history).chargeWithoutKey, opts: options()},
	"tombstone": {
		guarantee: idem.AtMostOnce, needs: []string{"AtMostOnce", "FeatureTombstone"}, fn: (*history).chargeWithoutKey,
		opts: options(idem.WithRetention(time.Hour), idem.WithTombstone(idem.RetainForever)),
	},
	"reconciler": {
		guarantee: idem.AtMostOnce, needs: []string{"AtMostOnce", "FeatureReconcile"}, fn: (*history).chargeWithoutKey,
		opts: func(h *history) []idem.OperationOption {
			return []idem.OperationOption{idem.WithReconcile(h.finding), idem.WithReconcileAfter(0)}
		},
	},
}

func (p program) start(h *history, d driver.Driver) (op *idem.Operation, pay func(context.Context, string) (bool, error), err error) {
	op, err = idem.New("payments", d, p.guarantee, append([]idem.OperationOption{
		idem.WithRetention(idem.RetainForever), idem.ReplayableSentinel("sold out", errSoldOut), idem.WithLogger(slog.New(slog.DiscardHandler)),
	}, p.opts(h)...)...)
	if err != nil {
		return nil, nil, err
	}

	key, opts := idem.KeyOf(strings.Clone), append([]idem.WrapOption{idem.WithoutFingerprint()}, p.wrap...)
	fn := func(ctx context.Context, id string) (bool, error) { return p.fn(h, ctx, id) }
	if !p.isJob {
		pay, err = idem.Wrap(op, "pay", key, fn, opts...)
		return op, pay, err
	}
	enqueue, err := idem.Later(op, "pay", key, func(ctx context.Context, id string) error { return testenv.ErrorOf(fn(ctx, id)) }, opts...)
	return op, func(ctx context.Context, id string) (bool, error) { return false, enqueue(ctx, id) }, err
}

// play fails if the payment is charged twice, or if a caller is told something that isn't true.
func (h *history) play(op *idem.Operation, pay func(context.Context, string) (bool, error), canSettle bool) {
	ctx := h.t.Context()
	pauses := []time.Duration{time.Second, 2 * time.Minute, 2 * time.Hour, 25 * time.Hour}
	for range 10 {
		switch h.random.IntN(6) {
		case 0:
			_ = op.ResumeOnce(ctx) // some programs have nothing to resume
		case 1:
			h.settle(op, canSettle)
		default:
			isPaid, err := pay(ctx, order)
			if _, hasFailed := errors.AsType[*idem.ReplayedError](err); hasFailed && h.charges > 0 || isPaid && h.charges == 0 {
				h.t.Errorf("after %d charges, the call returned %v and %v", h.charges, isPaid, err)
			}
			if errors.Is(err, idem.ErrConfig) {
				h.t.Errorf("the program started, but its call returned %v", err)
			}
		}
		synctest.Wait()
		h.isSoldOut = h.isSoldOut || h.oneIn(8)
		time.Sleep(pauses[h.random.IntN(len(pauses))])
		h.store.Set(&h.store.CompleteHook, nil)
		h.store.Set(&h.store.ReleaseHook, nil)
	}
	testenv.Must(h.t, op.Drain(ctx))
	if h.charges > 1 {
		h.t.Errorf("got %d charges", h.charges)
	}
}

func (h *history) settle(op *idem.Operation, canSettle bool) {
	ctx := h.t.Context()
	record, _, err := op.Inspect(ctx, order, idem.WithScope("pay"))
	if err == nil && record.State == driver.StateUncertain {
		finding, _ := h.finding(ctx, order)
		err = op.Resolve(ctx, order, finding, idem.WithScope("pay"), idem.IfUnchanged(record))
	}
	if err != nil && (canSettle || !errors.Is(err, errors.ErrUnsupported) || !errors.Is(err, idem.ErrConfig)) {
		h.t.Errorf("settling returned %v", err)
	}
}

func TestEachDriverPaysCorrectlyOrIsRefusedAtStartup(t *testing.T) {
	t.Parallel()
	for _, missing := range append(partialDrivers(), nil) {
		lacksAny := func(parts ...string) bool {
			return slices.ContainsFunc(parts, func(part string) bool { return slices.Contains(missing, part) })
		}
		for name, p := range programs {
			t.Run(name+" without "+strings.Join(missing, ","), func(t *testing.T) {
				t.Parallel()
				wantRefusal := p.needs == nil && len(missing) > 0 || lacksAny(p.needs...)
				for seed := range uint64(10) {
					synctest.Test(t, func(t *testing.T) {
						h := &history{t: t, random: rand.New(rand.NewPCG(seed, 1)), store: spy.New(t), chargedAt: map[string]time.Time{}}
						op, pay, err := p.start(h, without(h.store, missing))
						if err == nil {
							h.play(op, pay, !lacksAny("Inspector", "Resolver"))
						}
						if errors.Is(err, idem.ErrConfig) != wantRefusal {
							t.Errorf("seed %d: startup returned %v, want a refusal: %v", seed, err, wantRefusal)
						}
					})
				}
			})
		}
	}
}
