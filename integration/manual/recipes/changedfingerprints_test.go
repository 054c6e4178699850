package recipes_test

// This file follows the advice that changes what a request is compared by.

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

type cart struct{ Item, Memo string }

var teaCart = cart{Item: "tea", Memo: "for Ann"}

func TestCompatibleFingerprintAcceptsEveryRetry(t *testing.T) {
	t.Parallel()
	type cartWithCoupon struct {
		Item, Memo string
		Coupon     string `json:"coupon,omitzero"`
	}
	wholeCart := idem.WithFingerprint(teaCart)
	wasTheWholeCart := idem.WithFormerFingerprint(func() idem.ExecuteOption { return wholeCart })
	firstSecret := idem.WithFingerprintKey([]byte("the first of two secrets"))
	secondSecret := idem.WithFingerprintKey([]byte("the second of two secrets"), []byte("the first of two secrets"))

	expectNoHarm(t, map[string]deployment{
		"a first fingerprint":   {executing(), executing(wholeCart)},
		"a field with omitzero": {executing(wholeCart), executing(idem.WithFingerprint(cartWithCoupon{Item: "tea", Memo: "for Ann"}))},
		"WithFormerFingerprint": {executing(wholeCart), executing(idem.WithFingerprint(teaCart, "Item"), wasTheWholeCart)},
		"a first secret":        {configuredWith(), configuredWith(firstSecret)},
		"a rotated secret":      {configuredWith(firstSecret), configuredWith(secondSecret)},
	})
}

func TestNarrowerFingerprintRejectsTheRetriesOfEarlierOrders(t *testing.T) {
	t.Parallel()
	orderAlone := idemhttp.WithFingerprint(func(r *http.Request, _ []byte) ([]byte, error) { return []byte(r.Header.Get("X-Order")), nil })

	expectMismatches(t, map[string]deployment{
		"a list of fields": {executing(idem.WithFingerprint(teaCart)), executing(idem.WithFingerprint(teaCart, "Item"))},
		"an HTTP route's":  {serving("/pay", nil, asAnn), serving("/pay", nil, asAnn, orderAlone)},
	})
}

// startSagaWithInput runs the guide's saga for teaPayout, but stores and compares the given input.
func startSagaWithInput[In any](s *shop, in In) (g *saga, request func() int) {
	g = s.startSaga()
	g.payouts = g.op("payouts", idem.AtLeastOnce, declines, idem.WithRetention(30*day), idem.WithTypeName[In]("payout"))
	payOut := must(idem.Wrap(g.payouts, "pay out", idem.KeyOf(func(In) string { return teaPayout.key() }),
		func(ctx context.Context, _ In) (string, error) { return g.run(ctx, teaPayout) }, idem.Resumable(), idem.WithInputFingerprint()))
	return g, func() int { return sagaStatus(testenv.ErrorOf(payOut(g.ctx, in))) }
}

func TestSagasNewInputFieldNeedsOmitzero(t *testing.T) {
	t.Parallel()
	type untagged struct{ Item, Memo, Coupon string }
	type tagged struct {
		Item, Memo string
		Coupon     string `json:"coupon,omitzero"`
	}
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		s.bank.next(lostReply)
		_, request := startSagaWithInput(s, cart{Item: "tea"})
		expect(t, "the first request", request(), http.StatusServiceUnavailable)

		_, request = startSagaWithInput(s, untagged{Item: "tea"})
		expect(t, "a retry without the tag", request(), http.StatusUnprocessableEntity)

		g, request := startSagaWithInput(s, tagged{Item: "tea"})
		g.resume(time.Hour, 1, g.payouts)
		expect(t, "ledger after Resume", s.ledger(), "reserve, book")
		s.passAndPurge(pause)
		expect(t, "a retry with the tag", request(), http.StatusOK)
		expect(t, "ledger", s.ledger(), "reserve, book")
		expect(t, "charges", s.bank.charges(), "tea")
	})
}

// wrappingAPayment is a version whose wrapped function takes a struct, so that options can list its
// fields.
func wrappingAPayment(opts ...idem.WrapOption) version {
	return func(p *process) endpoint {
		pay := must(idem.Wrap(p.ordersOp(), "pay", idem.KeyOf(func(in orderPayment) string { return in.Order }),
			func(ctx context.Context, in orderPayment) (string, error) { return p.fulfill(ctx, in.Order) }, append(opts, idem.WithoutFingerprint())...))
		return func(ctx context.Context, order string) (string, error) {
			return pay(ctx, orderPayment{Order: order, Cents: 5})
		}
	}
}

type orderPayment struct {
	Order string
	Cents int
}

func TestConstantFingerprintIsRepairedInTwoDeployments(t *testing.T) {
	t.Parallel()
	constant := idem.WithFingerprint("v1") // Wrap refuses a constant that looks like a field's name
	wasConstant := idem.WithFormerInputFingerprint(func(orderPayment) idem.ExecuteOption { return constant })
	mistaken := wrappingAPayment(constant)
	between := wrappingAPayment()
	repaired := wrappingAPayment(idem.WithInputFingerprint("Cents"), wasConstant)

	expectNoHarm(t, map[string]deployment{
		"the first deployment":     {mistaken, between},
		"the second deployment":    {between, repaired},
		"a rollback of the second": {repaired, between},
		"a retry across both":      {mistaken, repaired},
	})
	expectMismatches(t, map[string]deployment{
		"a rollback of both": {repaired, mistaken},
	})
}
