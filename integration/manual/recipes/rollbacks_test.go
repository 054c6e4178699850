package recipes_test

// This file checks the "Rolling" column in deploy-a-change.md, by having old code retry the orders
// that new code began.

import (
	"context"
	"errors"
	"reflect"
	"testing"
	"time"

	"github.com/shopspring/decimal"
	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemgrpc"
	"github.com/idem-go/idem/transports/idemhttp"
)

// harmOf tries a deployment whose retries arrive after a minute.
func harmOf(t *testing.T, from, to version) harm {
	t.Helper()
	s := newShop(t)
	s.placeEarlierOrders(from)
	s.pass(time.Minute)
	return s.retryEarlierOrders(to)
}

// storedAs keeps the name that Old is stored under.
func storedAs[Old, T any]() idem.OperationOption {
	old := reflect.TypeFor[Old]()
	return idem.WithTypeName[T](old.PkgPath() + "." + old.Name())
}

// comparingCarts is a wrapped function whose options decide its fingerprint.
func comparingCarts(opts ...idem.WrapOption) version {
	return func(p *process) endpoint {
		key := idem.KeyOf(func(c cart) string { return c.Item })
		fulfill := func(ctx context.Context, c cart) (string, error) { return p.fulfill(ctx, c.Item) }
		pay := must(idem.Wrap(p.ordersOp(), "pay", key, fulfill, append(opts, idem.WithoutFingerprint())...))
		return func(ctx context.Context, order string) (string, error) {
			return pay(ctx, cart{Item: order, Memo: "for Ann"})
		}
	}
}

func alsoAcceptingFields(fields ...string) idem.WrapOption {
	return idem.WithFormerInputFingerprint(func(c cart) idem.ExecuteOption { return idem.WithFingerprint(c, fields...) })
}

func TestRemedyWorksInBothDirections(t *testing.T) {
	t.Parallel()
	type (
		original struct{ ID, Amount string }
		unnamed  = struct{ ID string }
		longer   struct{ ID, Amount, Currency string }
		renamed  struct {
			Payment string `json:"id" msgpack:"ID"`
			Amount  string
		}
		cartWithCoupon struct {
			Item, Memo string
			Coupon     string `json:"coupon,omitzero"`
		}
	)
	const oldMethod, newMethod = testpb.TestService_UnaryCall_FullMethodName, testpb.TestService_CacheableUnaryCall_FullMethodName
	oldType := returning(func(r original) string { return r.ID })
	renamedOperation := func(p *process) endpoint {
		return executeOn(p.op("sales", idem.AtLeastOnce, declines, idem.WithKeySpace("orders")), p.fulfill)
	}
	ann := idem.WithScope("ann")
	wrappedAroundACall := func(p *process) endpoint {
		nested := executing(idem.WithOuterScope())(p)
		return must(idem.Wrap(p.op("requests", idem.AtLeastOnce, declines), "pay", orderAsKey, nested, ann))
	}
	executedAroundACall := func(p *process) endpoint {
		return executeOn(p.op("requests", idem.AtLeastOnce, declines), executing(ann)(p), idem.WithScope("pay"), ann)
	}
	beforeTheSwap := comparingCarts(idem.WithInputFingerprint(), alsoAcceptingFields("Item"))

	for name, d := range map[string]deployment{
		"WithKeySpace":                    {executing(), renamedOperation},
		"WithEqualPaths":                  {serving("/a", nil, asAnn), serving("/b", nil, asAnn, idemhttp.WithEqualPaths("/a", "/b"))},
		"a renamed gRPC method":           {servingRPC(oldMethod), servingRPC(newMethod, idemgrpc.WithScope(oldMethod, newMethod))},
		"Wrap becomes Execute":            {wrappedAroundACall, executedAroundACall},
		"a renamed type with a new field": {oldType, returning(func(r longer) string { return r.ID }, storedAs[original, longer]())},
		"a renamed field":                 {oldType, returning(func(r renamed) string { return r.Payment }, storedAs[original, renamed]())},
		"an unnamed struct": {
			returning(func(r unnamed) string { return r.ID }),
			returning(func(r longer) string { return r.ID }, idem.WithTypeName[longer]("struct{ID string}")),
		},
		"omitzero":                             {executing(idem.WithFingerprint(teaCart)), executing(idem.WithFingerprint(cartWithCoupon{Item: "tea", Memo: "for Ann"}))},
		"the next fingerprint as a former one": {comparingCarts(idem.WithInputFingerprint()), beforeTheSwap},
		"swapped fingerprints":                 {beforeTheSwap, comparingCarts(idem.WithInputFingerprint("Item"), alsoAcceptingFields())},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			expect(t, "harm after the deployment", harmOf(t, d.from, d.to), harm{})
			expect(t, "harm after a rollback", harmOf(t, d.to, d.from), harm{})
		})
	}
}

func TestOldCodeRejectsOrdersWithANewKeyOrFingerprint(t *testing.T) {
	t.Parallel()
	for name, d := range map[string]deployment{
		"a key":         {executing(), wrapping("pay", orderAsKey, formerScopes())},
		"a scope":       {executing(teaFingerprint), executing(teaFingerprint, idem.WithScope("ann"), formerScopes())},
		"a fingerprint": {comparingCarts(idem.WithInputFingerprint()), comparingCarts(idem.WithInputFingerprint("Item"), alsoAcceptingFields())},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			got := harmOf(t, d.to, d.from)
			expect(t, "orders that were charged again", got["charged again"], "")
			expect(t, "orders that are stuck", got["never booked"], unfinishedSagas)
		})
	}
}

func TestOldCodeCannotReadAStringThatBecameADecimal(t *testing.T) {
	t.Parallel()
	type (
		original struct{ Amount string }
		precise  struct{ Amount decimal.Decimal }
	)
	p := newShop(t).start()
	current := returning(func(r precise) string { return r.Amount.StringFixed(2) }, storedAs[original, precise]())(p)
	old := returning(func(r original) string { return r.Amount })(p)

	expect(t, "the amount", must(current(p.ctx, "tea")), "9.50")
	if got, err := old(p.ctx, "tea"); !errors.Is(err, idem.ErrUnreadable) {
		t.Errorf("got the replay %q, %v; want ErrUnreadable", got, err)
	}
}

func TestOldCodeLeavesARenamedJobWaiting(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	renamed := s.startShipper("send", idem.WithFormerName("ship"))
	s.bank.next(lostRequest)
	renamed.submit("j1", "Oslo")

	old := s.startShipper("ship")
	old.resume(time.Hour, 1, old.jobs)
	expect(t, "shipments by the old code", s.bank.charges(), "")
	renamed.resume(time.Hour, 1, renamed.jobs)
	expect(t, "shipments by the new code", s.bank.charges(), "Oslo")
}

// startSagaWithFallback refunds a declined order, unless the fallback is enabled and pays for it.
func (p *process) startSagaWithFallback(enabled bool) (*idem.Operation, endpoint) {
	orders := p.ordersOp()
	ledger := p.op("ledger", idem.ExactlyOnce)
	return orders, must(idem.Wrap(orders, "pay", orderAsKey, func(ctx context.Context, _ string) (string, error) {
		if err := bookStep(ctx, ledger, "reserve"); err != nil {
			return "", err
		}
		id, err := idem.Step(ctx, "pay", p.payForTea)
		if errors.Is(err, errDeclined) && enabled {
			id, err = idem.Step(ctx, "fallback", p.payForTea)
		}
		if errors.Is(err, errDeclined) {
			return "refunded", bookStep(ctx, ledger, "refund")
		}
		return id, err
	}, idem.Resumable()))
}

func TestFallbackIsSafeOnlyIfEveryProcessAgreesOnIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		inFirstProcess, inSecondProcess bool
		ledger, charges                 string
	}{
		"without a cutoff":  {true, false, "reserve, refund", "tea"},
		"before the cutoff": {false, false, "reserve, refund", ""},
		"after the cutoff":  {true, true, "reserve", "tea"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newShop(t)
			s.bank.next(decline, lostReply)
			first := s.start()
			_, pay := first.startSagaWithFallback(c.inFirstProcess)
			expect(t, "the fallback timed out", errors.Is(testenv.ErrorOf(pay(first.ctx, "tea")), errTimeout), c.inFirstProcess)

			second := s.start()
			orders, _ := second.startSagaWithFallback(c.inSecondProcess)
			second.resume(time.Hour, 1, orders)
			expect(t, "unfinished calls", s.listed("unfinished"), []string{})
			expect(t, "ledger", s.ledger(), c.ledger)
			expect(t, "charges", s.bank.charges(), c.charges)
		})
	}
}

func TestNewFieldOfAStepIsSafeOnlyIfZeroMeansTheOldBehavior(t *testing.T) {
	t.Parallel()
	type (
		original struct{ ID string }
		extended struct {
			ID                    string
			EarnsPoints, NoPoints bool
		}
	)
	for wantLedger, earnsPoints := range map[string]func(extended) bool{
		"":       func(payment extended) bool { return payment.EarnsPoints },
		"points": func(payment extended) bool { return !payment.NoPoints },
	} {
		s := newShop(t)
		p := s.start()
		err := idem.Do(p.ctx, "tea", func(ctx context.Context) error {
			must(idem.Step(ctx, "pay", func(context.Context) (original, error) { return original{"ch-1"}, nil }))
			return errTimeout
		}, idem.On(p.op("orders", idem.AtLeastOnce, idem.WithTypeName[original]("payment"))))
		expect(t, "the old code was interrupted", errors.Is(err, errTimeout), true)

		ledger := p.op("ledger", idem.ExactlyOnce)
		testenv.Must(t, idem.Do(p.ctx, "tea", func(ctx context.Context) error {
			payment := must(idem.Step(ctx, "pay", func(context.Context) (extended, error) { return extended{ID: "ch-2", EarnsPoints: true}, nil }))
			if !earnsPoints(payment) {
				return nil
			}
			return bookStep(ctx, ledger, "points")
		}, idem.On(p.op("orders", idem.AtLeastOnce, idem.WithTypeName[extended]("payment")))))
		expect(t, "ledger", s.ledger(), wantLedger)
	}
}
