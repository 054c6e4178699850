package recipes_test

// This file follows call-a-provider.md on a provider that requires version 4 UUIDs.

import (
	"context"
	"errors"
	"regexp"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

var (
	version4Pattern = regexp.MustCompile(`^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`)
	errNotVersion4  = errors.New("the key is not a version 4 UUID")
)

func version4Key(ctx context.Context) string {
	key := stepKey(ctx)
	return key[:14] + "4" + key[15:]
}

// chargeInNewProcess runs charge for an order, whose ID is also its key.
func (s *shop) chargeInNewProcess(order string, charge func(ctx context.Context, order string) (string, error)) error {
	p := s.start()
	payments := p.op("payments", idem.AtLeastOnce, idem.WithRetention(30*day))
	return p.untilCrash(func() error {
		return testenv.ErrorOf(idem.Execute(p.ctx, order, func(ctx context.Context) (string, error) { return charge(ctx, order) }, idem.On(payments)))
	})
}

// chargeWithKey returns a function that sends the provider a key from keyOf.
func (s *shop) chargeWithKey(keyOf func(context.Context) string) func(context.Context, string) (string, error) {
	return func(ctx context.Context, order string) (string, error) { return s.bank.pay(keyOf(ctx), order) }
}

func TestStepKeyAsVersion4IsAcceptedAndChargesOnce(t *testing.T) {
	t.Parallel()
	for f, wantCharges := range map[fault]string{none: "tea, cake", decline: "cake", lostReply: "tea, cake", crash: "tea, cake"} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			charge := func(ctx context.Context, order string) (string, error) {
				expect(t, "StepKey's version", stepKey(ctx)[14:15], "8")
				if !version4Pattern.MatchString(version4Key(ctx)) {
					return "", errNotVersion4
				}
				return s.bank.pay(version4Key(ctx), order)
			}

			s.bank.next(f)
			expect(t, "the first call succeeds", s.chargeInNewProcess("tea", charge) == nil, f == none)
			for _, pause := range []time.Duration{time.Hour, 3 * day} {
				s.passAndPurge(pause)
				expect(t, "a retry succeeds after "+pause.String(), s.chargeInNewProcess("tea", charge) == nil, f != decline)
			}
			testenv.Must(t, s.chargeInNewProcess("cake", charge))
			expect(t, "charges", s.bank.charges(), wantCharges)
		})
	}
}

func TestSwitchToVersion4KeysChargesOnlyUnfinishedCallsAgain(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		before, after := s.chargeWithKey(stepKey), s.chargeWithKey(version4Key)
		s.bank.next(none, lostReply, lostReply)
		testenv.Must(t, s.chargeInNewProcess("finished", before))
		expect(t, "an unfinished call", s.chargeInNewProcess("kept", before), errTimeout)
		expect(t, "an unfinished call", s.chargeInNewProcess("switched", before), errTimeout)
		s.passAndPurge(pause)

		testenv.Must(t, s.chargeInNewProcess("finished", after))
		testenv.Must(t, s.chargeInNewProcess("kept", before)) // as with a cutoff
		testenv.Must(t, s.chargeInNewProcess("switched", after))
		expect(t, "charges", s.bank.charges(), "finished, kept, switched, switched")
	})
}
