package recipes_test

// This file follows protect-a-function.md on work that may happen only once: a voucher, and a
// month's invoice.

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// redeemVoucher uses up a voucher at the provider and credits the account, in a new process. It
// runs first before that.
func (s *shop) redeemVoucher(account string, first func(context.Context) error, opts ...idem.ExecuteOption) error {
	p := s.start()
	vouchers := p.op("vouchers", idem.AtLeastOnce, idem.WithRetention(idem.RetainForever))
	redeem := func(ctx context.Context) error {
		if err := first(ctx); err != nil {
			return err
		}
		if _, err := s.bank.pay(stepKey(ctx), "voucher"); err != nil {
			return err
		}
		return bookStep(ctx, p.op("ledger", idem.ExactlyOnce), account)
	}
	opts = append(opts, idem.On(vouchers), idem.WithFingerprint(account))
	return p.untilCrash(func() error { return idem.Do(p.ctx, "v1", redeem, opts...) })
}

func TestSingleUseIDStaysWithItsAccount(t *testing.T) {
	t.Parallel()
	for _, f := range []fault{none, lostReply, crash} {
		t.Run(string(f), func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.bank.next(f)
			expect(t, "Ann's first call succeeds", s.redeemVoucher("ann", noCheck) == nil, f == none)
			for _, pause := range []time.Duration{time.Hour, 3 * day, 400 * day} {
				s.passAndPurge(pause)
				expect(t, "Bob is rejected after "+pause.String(), errors.Is(s.redeemVoucher("bob", noCheck), idem.ErrMismatch), true)
			}
			testenv.Must(t, s.redeemVoucher("ann", noCheck))
			expect(t, "ledger", s.ledger(), "ann")
			expect(t, "redemptions", s.bank.charges(), "voucher")
		})
	}
}

func TestVoucherUnderItsCorrectedKeyIsCheckedAgainstEarlierRedemptions(t *testing.T) {
	t.Parallel()
	errRedeemed := errors.New("the voucher was already redeemed")
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		testenv.Must(t, s.redeemVoucher("ann", noCheck, idem.WithScope("ann")))
		s.passAndPurge(pause)

		checkOwnRows := func(context.Context) error {
			if s.ledger() != "" {
				return errRedeemed
			}
			return nil
		}
		expect(t, "a call that checks", s.redeemVoucher("bob", checkOwnRows), errRedeemed)
		expect(t, "ledger", s.ledger(), "ann")

		testenv.Must(t, s.redeemVoucher("bob", noCheck))
		expect(t, "ledger after a call that doesn't check", s.ledger(), "ann, bob")
	})
}

func TestCorrectedCronJobMustBeginWithTheNextPeriod(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		invoices := idem.On(p.op("invoices", idem.AtLeastOnce, idem.WithRetention(62*day)))
		customers := []string{"ann", "bob", "cy"}
		bill := func(month, customer string) func(context.Context) (string, error) {
			return func(ctx context.Context) (string, error) { return s.bank.pay(stepKey(ctx), month+" "+customer) }
		}
		oldJob := func(month string) error {
			return idem.Do(p.ctx, month, func(ctx context.Context) error {
				for _, customer := range customers {
					if _, err := idem.Step(ctx, customer, bill(month, customer)); err != nil {
						return err
					}
				}
				return nil
			}, invoices)
		}
		newJob := func(month string) {
			for _, customer := range customers {
				must(idem.Execute(p.ctx, idem.JoinKey(month, customer), bill(month, customer), invoices))
			}
		}

		s.bank.next(none, lostReply)
		expect(t, "the old job", oldJob("May"), errTimeout)
		s.passAndPurge(pause)
		for range 2 {
			testenv.Must(t, oldJob("May"))
			newJob("June")
		}
		const may, june = "May ann, May bob, May cy", "June ann, June bob, June cy"
		expect(t, "charges", s.bank.charges(), may+", "+june)

		newJob("May")
		expect(t, "charges if the new job takes over the current period", s.bank.charges(), may+", "+june+", "+may)
	})
}
