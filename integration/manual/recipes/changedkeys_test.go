package recipes_test

// This file follows the advice that changes a key or a scope, most of which is in deploy-a-change.md.

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/riverqueue/river/rivertype"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemgrpc"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemriver"
)

var (
	asAnn          = principalNamed("ann")
	asWebhook      = idemhttp.WithWebhook(idemhttp.KeyFromJSON("id"))
	tenantAndOrder = idem.KeyOf(func(order string) string { return idem.JoinKey("acme", order) })

	// wasTheOrderAlone undoes tenantAndOrder.
	wasTheOrderAlone = idem.WithFormerKey(func(key string, scopes []string) (string, []string) {
		return key[strings.LastIndex(key, ":")+1 : len(key)-1], scopes
	})
)

func TestChangeThatKeepsTheStoredKeysDoesNoHarm(t *testing.T) {
	t.Parallel()
	renamedOperation := func(p *process) endpoint {
		return executeOn(p.op("sales", idem.AtLeastOnce, declines, idem.WithKeySpace("orders")), p.fulfill)
	}
	const oldMethod, newMethod = testpb.TestService_UnaryCall_FullMethodName, testpb.TestService_CacheableUnaryCall_FullMethodName

	expectNoHarm(t, map[string]deployment{
		"no change":              {executing(), executing()},
		"WithKeySpace":           {executing(), renamedOperation},
		"WithUniqueKeys":         {executing(), nestedInARequest(executing(idem.WithUniqueKeys()))},
		"WithOuterScope dropped": {nestedInARequest(executing(idem.WithOuterScope())), nestedInARequest(executing(idem.WithScope("ann")))},
		"WithEqualPaths":         {serving("/charges", nil, asAnn), serving("/payments", nil, asAnn, idemhttp.WithEqualPaths("/charges", "/payments"))},
		"a renamed gRPC method":  {servingRPC(oldMethod), servingRPC(newMethod, idemgrpc.WithScope(oldMethod, newMethod))},
		"Resumable":              {wrapping("pay", orderAsKey), wrapping("pay", orderAsKey, idem.Resumable())},
		"a new first step":       {executing(), beginningWithAStep()},
		"a second store":         {executing(), executingOnBothStores},
	})
}

func beginningWithAStep(opts ...idem.ExecuteOption) version {
	return func(p *process) endpoint {
		return executeOn(p.ordersOp(), func(ctx context.Context, order string) (string, error) {
			if err := beginStep(ctx); err != nil {
				return "", err
			}
			return p.fulfill(ctx, order)
		}, opts...)
	}
}

func (p *process) ordersOnTheNewStore() *idem.Operation {
	store := must(idemsql.Open(p.ctx, p.pool, idemsql.WithTable("moved_records")))
	return must(idem.New("orders", store, idem.AtLeastOnce, declines, idem.WithRetention(30*day), idem.WithLogger(p.log.Logger())))
}

func executingOnBothStores(p *process) endpoint {
	return executeOn(p.ordersOnTheNewStore(), executeOn(p.ordersOp(), p.fulfill))
}

func servingRPC(method string, opts ...idemgrpc.Option) version {
	return func(p *process) endpoint {
		protect := must(idemgrpc.UnaryServerInterceptor(map[string]*idem.Operation{method: p.ordersOp()},
			append([]idemgrpc.Option{idemgrpc.WithoutPrincipal(), idemgrpc.WithLogger(p.log.Logger())}, opts...)...))
		return func(ctx context.Context, order string) (string, error) {
			ctx = metadata.NewIncomingContext(ctx, metadata.Pairs(idemgrpc.KeyEntry, order))
			reply, err := protect(ctx, new(testpb.SimpleRequest), &grpc.UnaryServerInfo{FullMethod: method}, func(ctx context.Context, _ any) (any, error) {
				id, err := p.fulfill(ctx, order)
				if errors.Is(err, errDeclined) {
					return nil, status.Error(codes.FailedPrecondition, "declined")
				}
				return &testpb.SimpleResponse{ServerId: id}, err
			})
			if status.Code(err) == codes.FailedPrecondition {
				return "", errDeclined
			}
			response, _ := reply.(*testpb.SimpleResponse)
			return response.GetServerId(), err
		}
	}
}

// Each of these is good advice for a new service, so the manual has to warn the readers who have a
// running one.
func TestNewKeyWithoutAFormerKeyRunsEveryOrderAgain(t *testing.T) {
	t.Parallel()
	firstAttempt := idem.KeyOf(func(order string) string { return idem.JoinKey(order, "1") })
	keyInTheBody := serving("/pay", nil, asAnn,
		idemhttp.WithKey(idemhttp.KeyFromJSON("id")), idemhttp.WithHeaderNames("", idemhttp.DefaultReplayed))

	expectHarm(t, everyOrderRunsAgain, everyOrderRunsAgain, map[string]deployment{
		"an attempt number":         {wrapping("pay", orderAsKey), wrapping("pay", firstAttempt)},
		"the tenant in the key":     {wrapping("pay", orderAsKey), wrapping("pay", tenantAndOrder)},
		"a name for each handler":   {wrapping("pay", orderAsKey), wrapping("charge", orderAsKey)},
		"a key space for each shop": {configuredWith(), configuredWith(idem.WithKeySpace("shop-2/orders"))},
		"a single-use ID alone":     {executing(idem.WithScope("ann")), beginningWithAStep(idem.WithFingerprint("ann"))},
		"the host in the principal": {serving("/pay", nil, asAnn), serving("/pay", nil, principalNamed("ann at shop"))},
		"the key from the body":     {serving("/pay", nil, asAnn), keyInTheBody},
		"the order's ID as the key": {serving("/pay", nil, asAnn), executing(idem.WithScope("ann"))},
		"a path for each hook":      {servingWebhooks("/hooks", nil, asWebhook), servingWebhooks("/hooks/a", nil, asWebhook)},
		"a principal for each hook": {servingWebhooks("/hooks", nil, asWebhook), servingWebhooks("/hooks", nil, asWebhook, principalNamed("a"))},
	})
}

// A call without a fingerprint or a finished step keeps its record for only a day after a transient
// failure. Its retry then runs under the new key, and sends the provider a different StepKey.
func TestFormerKeyProtectsEveryOrderThatStillHasARecord(t *testing.T) {
	t.Parallel()
	wasACharge := idem.WithFormerKey(func(key string, scopes []string) (string, []string) {
		return idem.JoinKey("charge") + strings.TrimPrefix(key, idem.JoinKey("pay")), scopes
	})
	compared := idem.WithInputFingerprint()

	expectHarm(t, nil, harm{"charged again": "timed-out"}, map[string]deployment{
		"Execute becomes Wrap": {executing(), wrapping("pay", orderAsKey, formerScopes())},
		"a renamed function":   {wrapping("charge", orderAsKey), wrapping("pay", orderAsKey, formerScopes("charge"))},
	})
	expectNoHarm(t, map[string]deployment{
		"a renamed route":       {serving("/charges", nil, asAnn), serving("/pay", formerScopes("POST /charges", "ann"), asAnn)},
		"a renamed River kind":  {workingOnRiver("charge"), workingOnRiver("pay", wasACharge)},
		"a new principal":       {serving("/pay", nil, idemhttp.WithoutPrincipal()), serving("/pay", formerScopes("POST /pay"), asAnn)},
		"a new scope":           {executing(teaFingerprint), executing(teaFingerprint, idem.WithScope("acme"), formerScopes())},
		"WithOuterScope":        {executing(teaFingerprint), nestedInARequest(executing(teaFingerprint, idem.WithOuterScope(), formerScopes()))},
		"the tenant in the key": {wrapping("pay", orderAsKey, compared), wrapping("pay", tenantAndOrder, compared, wasTheOrderAlone)},
	})
}

func workingOnRiver(kind string, opts ...idem.WrapOption) version {
	opts = append(opts, idem.WithFailurePolicy(idem.PolicyCache), idem.WithInputFingerprint("EncodedArgs"))
	return func(p *process) endpoint {
		protect := must(idemriver.Middleware(p.ordersOp(), idemriver.Arg("order"), opts...))
		return func(ctx context.Context, order string) (string, error) {
			job := &rivertype.JobRow{Kind: kind, EncodedArgs: []byte(`{"order":"` + order + `"}`)}
			err := protect.Work(ctx, job, func(ctx context.Context) error { return testenv.ErrorOf(p.fulfill(ctx, order)) })
			return "id of " + order, err // a job has no result to check
		}
	}
}

func TestFormerKeyProtectsEveryOrderThatBeganWithAStep(t *testing.T) {
	t.Parallel()
	expectNoHarm(t, map[string]deployment{
		"a new scope": {beginningWithAStep(teaFingerprint), beginningWithAStep(teaFingerprint, idem.WithScope("acme"), formerScopes())},
	})
}

func TestTenantCanBeAddedOnlyOnceEveryRecordHasAFingerprint(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := s.start()
	withoutFingerprint := executing(idem.WithScope("acme"), formerScopes())(p)
	withFingerprint := executing(teaFingerprint, idem.WithScope("acme"), formerScopes())(p)

	testenv.Must(t, p.send(executing()(p), "old"))
	expect(t, "a new order without a fingerprint", nameOfError(p.send(withoutFingerprint, "new")), "ErrConfig")
	expect(t, "a retry whose record has none", nameOfError(p.send(withFingerprint, "old")), "ErrOutcomeUnknown")

	s.passAndPurge(28 * day)
	testenv.Must(t, p.send(executing(teaFingerprint)(p), "recent"))
	s.passAndPurge(3 * day)
	testenv.Must(t, p.send(withFingerprint, "recent"))
	testenv.Must(t, p.send(withFingerprint, "new"))
	expect(t, "charges", s.bank.charges(), "old, recent, new")
}

// idem can't tell that a part of a key is a tenant, so it treats the former record as the caller's
// own.
func TestTenantInTheKeyStillSharesTheEarlierRecords(t *testing.T) {
	t.Parallel()
	s := newShop(t)
	p := s.start()
	testenv.Must(t, p.send(wrapping("pay", orderAsKey, idem.WithFingerprint("globex's order"))(p), "1001"))

	asAcme := wrapping("pay", tenantAndOrder, idem.WithFingerprint("acme's order"), wasTheOrderAlone)(p)
	expect(t, "another tenant's order is rejected", errors.Is(p.send(asAcme, "1001"), idem.ErrMismatch), true)
	expect(t, "charges", s.bank.charges(), "1001")
}

func TestLiveHookKeepsItsMiddlewareAndANewHookGetsItsOwn(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		liveHook := servingWebhooks("/hooks", nil, asWebhook)
		s.placeEarlierOrders(liveHook)
		s.passAndPurge(pause)
		expect(t, "harm to the live hook", s.retryEarlierOrders(liveHook), harm{})

		p := s.start()
		withFormerKey := servingWebhooks("/hooks", formerScopes("POST /hooks"), asWebhook, principalNamed("a"))(p)
		expect(t, "a delivery with WithFormerKey", p.send(withFormerKey, "another"), "status 500")

		before := s.bank.charges()
		newHook := servingWebhooks("/hooks", nil, asWebhook, principalNamed("b"))(p)
		for range 2 {
			testenv.Must(t, p.send(newHook, "paid"))
		}
		expect(t, "charges after the new hook reused an ID", s.bank.charges(), before+", paid")
	})
}

// payingWith is a version whose own keys never change. pay receives the contexts of the call and of
// its payment step.
func payingWith(pay func(call, step context.Context, p *process, order string) (string, error)) version {
	return func(p *process) endpoint {
		return executeOn(p.ordersOp(), func(call context.Context, order string) (string, error) {
			return fulfillWith(call, p, order, func(step context.Context) (string, error) { return pay(call, step, p, order) })
		})
	}
}

func TestProvidersKeyCanChangeOnlyForNewOrders(t *testing.T) {
	t.Parallel()
	callsKey := payingWith(func(call, _ context.Context, p *process, order string) (string, error) {
		return p.bank.pay(stepKey(call), order)
	})
	downstreamKey := payingWith(func(_, step context.Context, p *process, order string) (string, error) {
		run, _ := idem.FromContext(step)
		return p.bank.pay(run.DownstreamKey("provider"), order)
	})

	unfinishedSteps := harm{"charged again": "saga-timed-out saga-crashed"}
	expectHarm(t, unfinishedSteps, unfinishedSteps, map[string]deployment{
		"FromContext moves into the step": {callsKey, executing()},
		"StepKey replaces DownstreamKey":  {downstreamKey, executing()},
	})
	expectNoHarm(t, map[string]deployment{"only for new orders": onlyForNewOrders(callsKey, executing())})
}

// onlyForNewOrders deploys a version that keeps the old code for the orders that were created
// before it.
func onlyForNewOrders(old, current version) deployment {
	return deployment{from: old, to: func(p *process) endpoint {
		payAsBefore := old(p)
		pay := current(p)
		return func(ctx context.Context, order string) (string, error) {
			if strings.HasSuffix(order, "new") {
				return pay(ctx, order)
			}
			return payAsBefore(ctx, order)
		}
	}}
}

func TestAnyKeyCanChangeForNewOrdersOnly(t *testing.T) {
	t.Parallel()
	expectNoHarm(t, map[string]deployment{
		"a new scope":               onlyForNewOrders(executing(), executing(idem.WithScope("acme"))),
		"the tenant in the key":     onlyForNewOrders(wrapping("pay", orderAsKey), wrapping("pay", tenantAndOrder)),
		"the order's ID as the key": onlyForNewOrders(serving("/pay", nil, asAnn), executing(idem.WithScope("ann"))),
	})
}

func TestPaymentThatMovesIntoAStepOrANestedCallRepeatsIfItWasUnfinished(t *testing.T) {
	t.Parallel()
	inANewStep := payingWith(func(_, step context.Context, p *process, order string) (string, error) {
		return idem.Step(step, "charge", func(ctx context.Context) (string, error) { return p.bank.pay(stepKey(ctx), order) })
	})
	inANestedCall := payingWith(func(_, step context.Context, p *process, order string) (string, error) {
		pay := func(ctx context.Context) (string, error) { return p.bank.pay(stepKey(ctx), order) }
		return idem.Execute(step, order, pay, idem.On(p.op("payments", idem.AtMostOnce, declines)))
	})

	unfinished := harm{"charged again": "timed-out crashed saga-timed-out saga-crashed"}
	expectHarm(t, unfinished, unfinished, map[string]deployment{
		"a step":        {executing(), inANewStep},
		"a nested call": {executing(), inANestedCall},
	})
	expectNoHarm(t, map[string]deployment{"only for new orders": onlyForNewOrders(executing(), inANewStep)})
}

func TestRenamedJobHandlerFinishesEarlierJobs(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		old := s.startShipper("ship")
		s.bank.next(none, lostReply)
		old.submit("j1", "Oslo")
		old.submit("j2", "Rome")
		old.crash()
		s.passAndPurge(pause)

		renamed := s.startShipper("send", idem.WithFormerName("ship"))
		renamed.resume(time.Hour, 1, renamed.jobs)
		expect(t, "waiting jobs", s.listed("waiting"), []string{})
		expect(t, "ledger", s.ledger(), "book, book")
		expect(t, "shipments", s.bank.charges(), "Oslo, Rome")
	})
}

func TestWaitingJobKeepsItsKeyButRunsAgainIfItIsEnqueuedUnderANewOne(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		send := func(ctx context.Context, order string) error { return testenv.ErrorOf(p.fulfill(ctx, order)) }
		old := p.ordersOp()
		s.bank.next(lostReply)
		testenv.Must(t, must(idem.Later(old, "send", orderAsKey, send))(p.ctx, "saga-tea"))
		p.settle(old)
		s.passAndPurge(pause)

		current := p.ordersOp()
		enqueue := must(idem.Later(current, "send", tenantAndOrder, send))
		p.resume(time.Hour, 1, current)
		expect(t, "ledger", s.ledger(), "reserve saga-tea, book saga-tea")
		expect(t, "charges", s.bank.charges(), "saga-tea")

		testenv.Must(t, enqueue(p.ctx, "saga-tea"))
		p.settle(current)
		expect(t, "charges after a duplicate", s.bank.charges(), "saga-tea, saga-tea")
	})
}

func TestResumeFinishesASagaUnderItsFormerName(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		p := s.start()
		s.bank.next(lostReply)
		expect(t, "the first call", p.send(wrapping("charge", orderAsKey, idem.Resumable())(p), "saga-tea"), errTimeout)

		orders := p.ordersOp()
		pay := must(idem.Wrap(orders, "pay", orderAsKey, p.fulfill, idem.Resumable(), formerScopes("charge")))
		p.resume(time.Hour, 1, orders)
		expect(t, "ledger after Resume", s.ledger(), "reserve saga-tea, book saga-tea")
		s.passAndPurge(pause)
		testenv.Must(t, p.send(pay, "saga-tea"))
		expect(t, "charges", s.bank.charges(), "saga-tea")
	})
}
