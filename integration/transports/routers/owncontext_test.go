package routers_test

import (
	"context"
	"errors"
	"net/http"
	"testing"

	"github.com/gofiber/fiber/v2"
	"github.com/jackc/pgx/v5"
	"github.com/jmoiron/sqlx"
	"github.com/valyala/fasthttp"

	"github.com/idem-go/idem"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	idemmongo "github.com/idem-go/idem/drivers/mongo"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemevent"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemqueue"
)

// A checkout serves Ann's request, her retry, and Bob's request, and fails after each one. These
// are the usual results.
var (
	oncePerCustomer = checkoutResult{effects: 2}
	oncePerRun      = checkoutResult{effects: 3}
	noEffect        = checkoutResult{}
	refusal         = checkoutResult{refused: true}
	refusedScope    = checkoutResult{refused: true, hazard: "use WithOuterScope"}
	refusedOwnScope = checkoutResult{refused: true, hazard: "use WithScope"}
	refusedKey      = checkoutResult{refused: true, hazard: "each run would send a new key"}
	refusedInTx     = checkoutResult{refused: true, hazard: "transaction rolls back"}
)

// contextUses has each public function that looks for the run or its transaction in a context.
var contextUses = map[string]struct {
	route          checkoutRoute
	use            contextUse
	withRequestCtx checkoutResult
	withOwnCtx     checkoutResult
}{
	// These work with either context.
	"Do with WithScope": {leasedRoute, func(ctx context.Context, c *checkout) error {
		return idem.Do(ctx, "7", c.act, idem.On(c.nested), idem.WithScope(c.customer))
	}, oncePerCustomer, oncePerCustomer},
	"Do with JoinKey": {leasedRoute, func(ctx context.Context, c *checkout) error {
		return idem.Do(ctx, c.orderKey(), c.act, idem.On(c.nested))
	}, oncePerCustomer, oncePerCustomer},
	"Do with WithUniqueKeys": {leasedRoute, func(ctx context.Context, c *checkout) error {
		return idem.Do(ctx, c.customer+"-7", c.act, idem.On(c.nested), idem.WithUniqueKeys())
	}, oncePerCustomer, oncePerCustomer},
	"RecordsContext": {leasedRoute, func(ctx context.Context, c *checkout) error {
		return errorUnlessFound(nil, c.nested.RecordsContext(ctx, idem.Permanent(errors.New("declined"))))
	}, noEffect, noEffect},
	"Later without a transaction":         {leasedRoute, enqueueJob, oncePerCustomer, oncePerCustomer},
	"AfterCommit without a transaction":   {leasedRoute, actAfterCommit, oncePerRun, oncePerRun},
	"AfterCommit":                         {sqlRoute, actAfterCommit, noEffect, noEffect},
	"ContextWithPurpose under AtMostOnce": {atMostOnceRoute, sendWithPurpose("charge"), oncePerCustomer, oncePerCustomer},
	"idemsql Enlist":                      {enlistingRoute, commitEnlisted, oncePerCustomer, oncePerCustomer},
	"idempgx Enlist":                      {enlistingPgxRoute, commitEnlistedWithPgx, oncePerCustomer, oncePerCustomer},

	// These return an error, or report that they found nothing.
	"FromContext": {leasedRoute, func(ctx context.Context, _ *checkout) error {
		return errorUnlessFound(idem.FromContext(ctx))
	}, noEffect, refusal},
	"Step": {leasedRoute, func(ctx context.Context, c *checkout) error {
		return testenv.ErrorOf(idem.Step(ctx, "charge", c.charge))
	}, oncePerCustomer, refusal},
	"StepOn": {leasedSQLRoute, func(ctx context.Context, c *checkout) error {
		return testenv.ErrorOf(idem.StepOn(ctx, c.newOperation("ledger", idem.ExactlyOnce), "charge", c.charge))
	}, oncePerCustomer, refusal},
	"WithOuterScope": {leasedRoute, func(ctx context.Context, c *checkout) error {
		return idem.Do(ctx, "7", c.act, idem.On(c.nested), idem.WithOuterScope())
	}, oncePerCustomer, refusal},
	"idemsql.Tx": {sqlRoute, func(ctx context.Context, _ *checkout) error {
		return errorUnlessFound(idemsql.Tx(ctx))
	}, noEffect, refusal},
	"idemsql.InTx": {sqlRoute, func(ctx context.Context, _ *checkout) error {
		return testenv.ErrorOf(idemsql.InTx(func(context.Context, *sqlx.Tx) (int, error) { return 0, nil })(ctx))
	}, noEffect, refusal},
	"idempgx.Tx": {pgxRoute, func(ctx context.Context, _ *checkout) error {
		return errorUnlessFound(idempgx.Tx(ctx))
	}, noEffect, refusal},
	"idempgx.InTx": {pgxRoute, func(ctx context.Context, _ *checkout) error {
		return testenv.ErrorOf(idempgx.InTx(func(context.Context, pgx.Tx) (int, error) { return 0, nil })(ctx))
	}, noEffect, refusal},
	"idemmongo.Database": {mongoRoute, func(ctx context.Context, _ *checkout) error {
		return errorUnlessFound(idemmongo.Database(ctx))
	}, noEffect, refusal},
	"idemdynamodb.Write": {dynamoRoute, func(ctx context.Context, _ *checkout) error {
		return idemdynamodb.Write(ctx, uncommittedDynamoWrite, nil)
	}, noEffect, refusal},
	"Later outside an enlisted transaction": {enlistingRoute, enqueueJob, refusal, refusal},
	"AfterCommit under WithOwnTransaction":  {enlistingRoute, actAfterCommit, refusal, refusal},

	// These would go wrong, so they return an error and report a hazard.
	"ContextWithPurpose": {leasedRoute, sendWithPurpose("charge"), oncePerCustomer, refusedKey},
	"Later":              {sqlRoute, enqueueJob, noEffect, refusedInTx},
	"unscoped Do": {leasedRoute, func(ctx context.Context, c *checkout) error {
		return idem.Do(ctx, "7", c.act, idem.On(c.nested))
	}, refusedScope, refusedOwnScope},
	"unscoped Execute": {leasedRoute, func(ctx context.Context, c *checkout) error {
		return testenv.ErrorOf(idem.Execute(ctx, "7", c.charge, idem.On(c.nested)))
	}, refusedScope, refusedOwnScope},
	"unscoped Wrap": {leasedRoute, func(ctx context.Context, c *checkout) error {
		charge, err := idem.Wrap(c.nested, "charge", orderAsKey, c.chargeOrder)
		testenv.Must(c.t, err)
		return testenv.ErrorOf(charge(ctx, "7"))
	}, refusedScope, refusedOwnScope},
	"unscoped WrapBatch": {leasedRoute, func(ctx context.Context, c *checkout) error {
		charge, err := idem.WrapBatch(c.nested, "charge", orderAsKey, c.chargeOrder)
		testenv.Must(c.t, err)
		_, failures := charge(ctx, []string{"7"})
		return errors.Join(failures...)
	}, refusedScope, refusedOwnScope},
	"unscoped Later": {leasedRoute, func(ctx context.Context, c *checkout) error {
		return c.shipLater(ctx, "7")
	}, refusedScope, refusedOwnScope},
	"unscoped idemevent.Listener": {leasedRoute, func(ctx context.Context, c *checkout) error {
		listener, err := idemevent.Listener(c.nested, "notify", c.ship, idemevent.WithKey(orderAsKey))
		testenv.Must(c.t, err)
		return listener(ctx, "7")
	}, refusedScope, refusedOwnScope},
	"unscoped idemqueue.Handler": {leasedRoute, func(ctx context.Context, c *checkout) error {
		handle, err := idemqueue.Handler(c.nested, "notify", orderAsKey, c.ship)
		testenv.Must(c.t, err)
		return handle(ctx, "7").Err
	}, refusedScope, refusedOwnScope},
	"request without a purpose": {leasedRoute, sendWithPurpose(""), checkoutResult{refused: true, hazard: "ContextWithPurpose"}, refusedKey},
	"nested ExactlyOnce call": {sqlRoute, func(ctx context.Context, c *checkout) error {
		write := func(ctx context.Context) error { return actAfterCommit(ctx, c) }
		return idem.Do(ctx, c.orderKey(), write, idem.On(c.newOperation("ledger", idem.ExactlyOnce)))
	}, noEffect, refusedInTx},
	"Forget": {sqlRoute, func(ctx context.Context, c *checkout) error {
		testenv.Must(c.t, idem.Do(c.t.Context(), c.orderKey(), c.act, idem.On(c.nested)))
		return c.nested.Forget(ctx, c.orderKey())
	}, oncePerCustomer, checkoutResult{effects: 2, refused: true, hazard: refusedInTx.hazard}},
	"unscoped call inside a nested call": {leasedRoute, func(ctx context.Context, c *checkout) error {
		inner := func(ctx context.Context) error { return idem.Do(ctx, "7", c.act, idem.On(c.nested)) }
		return idem.Do(ctx, c.orderKey(), inner, idem.On(c.nested))
	}, refusedScope, refusedOwnScope},

	// This goes wrong without a warning, as docs/how-to/serve-http.md says.
	"idempgx.RefuseBesideTransaction": {pgxRoute, func(ctx context.Context, _ *checkout) error {
		return testenv.ErrorOf(idempgx.RefuseBesideTransaction(ctx, nil))
	}, refusal, noEffect},
}

func TestRoutersOwnContextWorksOrFailsUnlessTheManualSaysOtherwise(t *testing.T) {
	t.Parallel()
	for name, row := range contextUses {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store := row.route.open(t)
			for _, source := range contextSources {
				want := row.withRequestCtx
				if source.hidesRun {
					want = row.withOwnCtx
				}
				c := newCheckout(t, store)
				c.serveCustomers(row.route, source, row.use)
				c.wantResult(source.name, want)
			}
		})
	}
}

func TestFasthttpsContextIsUsableAfterFibersIsReleased(t *testing.T) {
	t.Parallel()
	payments := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce)
	protect, err := idemhttp.New(payments, idemhttp.WithoutPrincipal())
	testenv.Must(t, err)
	app := fiber.New()
	app.Use(idemfiber2.Middleware(protect))
	app.Post("/fast", func(c *fiber.Ctx) error { return c.SendStatus(http.StatusCreated) })
	app.Post("/slow", func(c *fiber.Ctx) error { c.Context().TimeoutError("still working"); return nil })

	for _, path := range []string{"/fast", "/slow"} {
		var ctx fasthttp.RequestCtx
		ctx.Init(new(fasthttp.Request), nil, nil)
		ctx.Request.SetRequestURI(path)
		ctx.Request.Header.SetMethod(http.MethodPost)
		ctx.Request.Header.Set("Idempotency-Key", "k-1")
		app.Handler()(&ctx)
		if status := ctx.Response.StatusCode(); status != http.StatusCreated && ctx.LastTimeoutErrorResponse() == nil {
			t.Fatalf("%s: got status %d, want 201 or a timeout", path, status)
		}
		testenv.Must(t, idem.Do(&ctx, path, func(context.Context) error { return nil }, idem.On(payments)))
		testenv.Must(t, idem.AfterCommit(&ctx, func(context.Context) {}))
	}
}
