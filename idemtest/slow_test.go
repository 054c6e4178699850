package idemtest

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

var errDebitFailed = errors.New("the debit failed")

// debitShop waits for a debit, and then ships. Its fields replace the parts of a correct program.
type debitShop struct {
	end     Status
	inFind  func(debit *Effect, id string) error // for a debit that's still processing
	inSend  func(id string) error
	webhook func(ctx context.Context, op *idem.Operation, ship *Effect) error
}

func (s debitShop) build(p *Process) Call {
	debit, ship := p.Effect("debit", KeyedFor(24*time.Hour), TakesTime(s.end)), p.Effect("ship", KeyedFor(24*time.Hour))
	resultOf := func(id string) error {
		return map[Status]error{Processing: &idem.Waiting{ID: id}, Failed: errDebitFailed}[debit.Status(id)]
	}
	send := func(ctx context.Context, key string) (string, error) {
		id, err := debit.Do(ctx, key)
		switch {
		case err != nil:
			return "", err
		case s.inSend != nil:
			return id, s.inSend(id)
		}
		return id, resultOf(id)
	}
	find := func(_ context.Context, key string) (string, bool, error) {
		switch id := debit.Find(key); {
		case id == "":
			return "", false, nil
		case s.inFind != nil && debit.Status(id) == Processing:
			return id, true, s.inFind(debit, id)
		default:
			return id, true, resultOf(id)
		}
	}

	provider := idem.Provider{KeyPurpose: "provider", Deduplicates: true, SearchLag: time.Hour}
	op, pay := wrapUntilDone(p, func(ctx context.Context, _ string) (string, error) {
		if _, err := idem.StepWithLookup(ctx, "debit", provider, send, find); err != nil {
			return "", err
		}
		return idem.StepWithLookup(ctx, "ship", provider, ship.Do, findOf(ship))
	})
	p.Webhook(func(ctx context.Context, _ string) error {
		if s.webhook != nil {
			return s.webhook(ctx, op, ship)
		}
		return op.Wake(ctx, "pay", "order-7")
	})
	return pay
}

func findOf(e *Effect) func(context.Context, string) (string, bool, error) {
	return func(_ context.Context, key string) (string, bool, error) {
		id := e.Find(key)
		return id, id != "", nil
	}
}

func wrapUntilDone(p *Process, f func(context.Context, string) (string, error)) (*idem.Operation, Call) {
	op, err := idem.New("payments", p.Store(), idem.AtLeastOnce, idem.WithRetention(idem.RetainForever),
		idem.ReplayableSentinel("failed", errDebitFailed), idem.WithLogger(slog.New(slog.DiscardHandler)))
	p.Must(err)
	pay, err := idem.Wrap(op, "pay", idem.KeyOf(strings.Clone), f, idem.UntilDone(), idem.WithoutFingerprint())
	p.Must(err)
	p.Resume(op)
	return op, Func(func(ctx context.Context) (string, error) { return pay(ctx, "order-7") })
}

func TestProgramThatWaitsForItsPaymentPasses(t *testing.T) {
	t.Parallel()
	canceling := func(debit *Effect, id string) error {
		return map[Status]error{Failed: errDebitFailed}[debit.Cancel(id)]
	}
	late := WithLateRetry(20 * 24 * time.Hour)
	t.Run("succeeds", func(t *testing.T) {
		t.Parallel()
		Explore(t, debitShop{end: Succeeded}.build, late, WithSecondFault(2))
	})
	t.Run("fails", func(t *testing.T) {
		t.Parallel()
		Explore(t, debitShop{end: Failed}.build, late, WantFailure())
	})
	t.Run("is canceled", func(t *testing.T) {
		t.Parallel()
		Explore(t, debitShop{end: Failed, inFind: canceling}.build, late, WantFailure())
	})
}

func TestMistakeWithAPaymentThatTakesTimeFails(t *testing.T) {
	t.Parallel()
	for want, s := range map[string]debitShop{
		"the call failed while debit-1 was still processing":    {inFind: func(*Effect, string) error { return errDebitFailed }},
		"the call succeeded while debit-1 was still processing": {inSend: func(string) error { return nil }},
		"the webhook did not wake the call":                     {webhook: func(context.Context, *idem.Operation, *Effect) error { return nil }},
		"the webhook failed": {
			webhook: func(ctx context.Context, op *idem.Operation, _ *Effect) error {
				return op.Wake(ctx, "pay", "another order")
			},
		},
	} {
		s.end = Succeeded
		c, err := newConfig(s.build, []Option{WithLateRetry(time.Hour)})
		testenv.Must(t, err)
		testenv.WantMessage(t, errors.New(c.runSchedule(t, faultSchedule{}).failureReport()), want)
	}
}

func TestWebhookIsDeliveredEarlyLateTwiceAndNever(t *testing.T) {
	t.Parallel()
	c, err := newConfig(debitShop{end: Succeeded}.build, []Option{WithLateRetry(time.Hour)})
	testenv.Must(t, err)
	want := map[webhookTiming][]string{
		earlyWebhook:    {"webhook", "finishes", "ship"},
		lateWebhook:     {"finishes", "ship", "webhook"},
		repeatedWebhook: {"finishes", "webhook", "webhook", "ship", "webhook"},
		lostWebhook:     {"finishes", "ship"},
	}
	for _, s := range webhookSchedules(c.runSchedule(t, faultSchedule{})) {
		var got []string
		for _, line := range c.runSchedule(t, s).timeline {
			for event, text := range map[string]string{"webhook": "receives the webhook", "finishes": "finishes debit", "ship": "ship happens"} {
				if strings.Contains(line, text) {
					got = append(got, event)
				}
			}
		}
		if !slices.Equal(got, want[s.webhook]) {
			t.Errorf("%v: got the events %q, want %q", s, got, want[s.webhook])
		}
		delete(want, s.webhook)
	}
	if len(want) > 0 {
		t.Errorf("these schedules are missing: %v", want)
	}
}

// newPaymentFirst is the order in which parallel steps need the most runs, because "fee" is always held back at first.
func newPaymentFirst(p *Process) Call {
	charge, fee := p.Effect("charge", KeyedFor(24*time.Hour)), p.Effect("fee", KeyedFor(24*time.Hour))
	provider := idem.Provider{KeyPurpose: "provider", Deduplicates: true, SearchLag: time.Hour}
	_, pay := wrapUntilDone(p, func(ctx context.Context, _ string) (string, error) {
		errs := make([]error, 2)
		steps := []*Effect{charge, fee}
		if attempt, _ := idem.FromContext(ctx); attempt.Number() > 1 {
			slices.Reverse(steps)
		}
		for i, e := range steps {
			_, errs[i] = idem.StepWithLookup(ctx, e.name, provider, e.Do, findOf(e))
		}
		return "done", errors.Join(errs...)
	})
	return pay
}

//nolint:tparallel // Explore runs its subtests one at a time
func TestRunThatOnlyHeldBackAStepGetsAnotherTurn(t *testing.T) {
	t.Parallel()
	Explore(t, newPaymentFirst, WithSecondFault(2), WithLateRetry(48*time.Hour))
}

//nolint:tparallel // Explore runs its subtests one at a time
func TestLateRunThatHeldBackAStepGetsAnotherTurn(t *testing.T) {
	t.Parallel()
	Explore(t, newPaymentFirst, WithLateRetry(48*time.Hour), SkipReconcileDelay(), WithCheck(func(end End) error {
		if end.Unknown && end.Effects["charge"] > 0 {
			return errors.New("a charge is left to an operator")
		}
		return nil
	}))
}
