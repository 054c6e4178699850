package routers_test

// This file has the service in which owncontext_test.go tries each context that a handler can pass
// to idem.

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"
	"github.com/gin-gonic/gin"
	fiber2 "github.com/gofiber/fiber/v2"
	fiber3 "github.com/gofiber/fiber/v3"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/integration/internal/mongotest"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/servers/dynamo"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

// A contextSource is a router whose handler passes on one of its contexts.
type contextSource struct {
	name     string
	hidesRun bool
	build    contextRouter
}

type contextRouter func(protect rules.Middleware, handle func(context.Context) (status int)) http.Handler

var contextSources = []contextSource{
	{"gin's own context", true, ginPassing(false, func(c *gin.Context) context.Context { return c })},
	{"gin's own context with its fallback", false, ginPassing(true, func(c *gin.Context) context.Context { return c })},
	{"gin's request", false, ginPassing(false, func(c *gin.Context) context.Context { return c.Request.Context() })},
	{"Fiber v2's own context", true, fiber2Passing(func(c *fiber2.Ctx) context.Context { return c.Context() })},
	{"Fiber v2's request", false, fiber2Passing((*fiber2.Ctx).UserContext)},
	{"Fiber v3's own context", true, fiber3Passing(func(c fiber3.Ctx) context.Context { return c })},
	{"Fiber v3's request", false, fiber3Passing(fiber3.Ctx.Context)},
}

func ginPassing(fallback bool, contextOf func(*gin.Context) context.Context) contextRouter {
	return func(protect rules.Middleware, handle func(context.Context) int) http.Handler {
		app := gin.New()
		app.ContextWithFallback = fallback
		app.POST("/orders", idemgin.Middleware(protect), func(c *gin.Context) { c.String(handle(contextOf(c)), "failed") })
		return app
	}
}

func fiber2Passing(contextOf func(*fiber2.Ctx) context.Context) contextRouter {
	return func(protect rules.Middleware, handle func(context.Context) int) http.Handler {
		app := fiber2.New()
		app.Post("/orders", idemfiber2.Middleware(protect), func(c *fiber2.Ctx) error { return c.SendStatus(handle(contextOf(c))) })
		return toFast(app.Handler())
	}
}

func fiber3Passing(contextOf func(fiber3.Ctx) context.Context) contextRouter {
	return func(protect rules.Middleware, handle func(context.Context) int) http.Handler {
		app := fiber3.New()
		app.Post("/orders", idemfiber3.Middleware(protect), func(c fiber3.Ctx) error { return c.SendStatus(handle(contextOf(c))) })
		return toFast(app.Handler())
	}
}

// A checkoutRoute describes the operation that protects the handler.
type checkoutRoute struct {
	open      func(*testing.T) checkoutStore
	guarantee idem.Guarantee
	options   []idem.OperationOption
}

var (
	leasedRoute       = checkoutRoute{openMemory, idem.AtLeastOnce, nil}
	atMostOnceRoute   = checkoutRoute{openMemory, idem.AtMostOnce, nil}
	leasedSQLRoute    = checkoutRoute{openPostgres, idem.AtLeastOnce, nil}
	enlistingRoute    = checkoutRoute{openPostgres, idem.AtLeastOnce, []idem.OperationOption{idem.WithOwnTransaction()}}
	enlistingPgxRoute = checkoutRoute{openPgx, idem.AtLeastOnce, []idem.OperationOption{idem.WithOwnTransaction()}}
	sqlRoute          = checkoutRoute{openPostgres, idem.ExactlyOnce, nil}
	pgxRoute          = checkoutRoute{openPgx, idem.ExactlyOnce, nil}
	mongoRoute        = checkoutRoute{openMongo, idem.ExactlyOnce, nil}
	dynamoRoute       = checkoutRoute{openDynamoDB, idem.ExactlyOnce, nil}
)

type checkoutStore struct {
	driver driver.Driver
	db     *sqlx.DB      // only for idemsql
	pool   *pgxpool.Pool // only for idempgx
}

func openMemory(t *testing.T) checkoutStore {
	t.Helper()
	return checkoutStore{driver: memory(t)}
}

func openPostgres(t *testing.T) checkoutStore {
	t.Helper()
	store, db := allstores.SQL(t, testenv.Postgres)
	return checkoutStore{driver: store, db: db}
}

func openPgx(t *testing.T) checkoutStore {
	t.Helper()
	place := allstores.NewPlace(t, testenv.Postgres)
	pool, err := pgxpool.New(t.Context(), place.DSN)
	testenv.Must(t, err)
	t.Cleanup(pool.Close)
	store, err := idempgx.Open(t.Context(), pool, idemsql.WithTable(place.Table))
	testenv.Must(t, err)
	t.Cleanup(func() { testenv.Must(t, store.Close()) })
	return checkoutStore{driver: store, pool: pool}
}

func openMongo(t *testing.T) checkoutStore {
	t.Helper()
	db := mongotest.Connect(t, testenv.Backend(t, testenv.Mongo))
	return checkoutStore{driver: mongotest.Store(t, db, mongotest.Name(t, db))}
}

func openDynamoDB(t *testing.T) checkoutStore {
	t.Helper()
	proxy := dynamo.NewProxy(t)
	client := dynamodb.New(dynamodb.Options{BaseEndpoint: &proxy.URL, Region: dynamo.Region, Credentials: aws.AnonymousCredentials{}})
	store, err := idemdynamodb.New(client, proxy.CreateTable(t))
	testenv.Must(t, err)
	return checkoutStore{driver: store}
}

// uncommittedDynamoWrite needs no table, because the checkout always rolls back.
var uncommittedDynamoWrite = types.TransactWriteItem{Put: &types.Put{TableName: aws.String("orders")}}

// A checkout is a service whose handler uses a context in one way, and then fails.
type checkout struct {
	t           *testing.T
	store       checkoutStore
	aliasPrefix string
	nested      *idem.Operation // for the handler's nested calls and jobs
	shipLater   func(ctx context.Context, order string) error

	customer     string          // who sent the current request
	providerKeys map[string]bool // the keys that the payment provider received
	effects      atomic.Int32
	refusals     error
	log          testenv.Log
}

type contextUse func(ctx context.Context, c *checkout) error

type checkoutResult struct {
	effects int32
	refused bool
	hazard  string // part of the only hazard in the log, or "" if there is none
}

var orderAsKey = idem.KeyOf(func(order string) string { return order })

func newCheckout(t *testing.T, store checkoutStore) *checkout {
	t.Helper()
	c := &checkout{t: t, store: store, aliasPrefix: testenv.UniqueName(), providerKeys: map[string]bool{}}
	c.nested = c.newOperation("nested", idem.AtLeastOnce)
	var err error
	c.shipLater, err = idem.Later(c.nested, "ship", orderAsKey, c.ship)
	testenv.Must(t, err)
	return c
}

func (c *checkout) newOperation(name string, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	opts = append([]idem.OperationOption{idem.WithLogger(c.log.Logger())}, opts...)
	op, err := idem.New(idem.Alias(c.aliasPrefix+name), c.store.driver, g, opts...)
	testenv.Must(c.t, err)
	return op
}

// serveCustomers sends Ann's request, her retry, and Bob's request.
func (c *checkout) serveCustomers(route checkoutRoute, source contextSource, use contextUse) {
	orders := c.newOperation("orders", route.guarantee, route.options...)
	protect, err := idemhttp.New(orders, idemhttp.WithPrincipal(func(*http.Request) (string, error) { return c.customer, nil }))
	testenv.Must(c.t, err)

	served := map[string]bool{}
	for _, c.customer = range []string{"ann", "ann", "bob"} {
		// Each request has a new router, because gin would reuse a context that a database client
		// may still be watching.
		app := source.build(protect, func(ctx context.Context) int {
			served[c.customer] = true
			c.refusals = errors.Join(c.refusals, use(ctx, c))
			return http.StatusInternalServerError
		})
		r := httptest.NewRequestWithContext(c.t.Context(), http.MethodPost, "/orders", http.NoBody)
		r.Header.Set("Idempotency-Key", "k")
		app.ServeHTTP(httptest.NewRecorder(), r)
	}
	testenv.Must(c.t, orders.Drain(c.t.Context()))
	testenv.Must(c.t, c.nested.Drain(c.t.Context()))
	if len(served) != 2 {
		c.t.Fatalf("%s: the handler served %v, want both customers; the log is %q", source.name, served, c.log.Lines())
	}
}

func (c *checkout) wantResult(source string, want checkoutResult) {
	c.t.Helper()
	hazards := c.log.Lines("idem: hazard")
	got := checkoutResult{effects: c.effects.Load(), refused: c.refusals != nil, hazard: strings.Join(hazards, "")}
	if len(hazards) == 1 && want.hazard != "" && strings.Contains(got.hazard, want.hazard) {
		got.hazard = want.hazard
	}
	if got != want {
		c.t.Errorf("%s: got %+v with the errors %v, want %+v", source, got, c.refusals, want)
	}
}

func (c *checkout) orderKey() string { return idem.JoinKey(c.customer, "7") }

// act has one effect. The next three methods adapt it to other signatures.
func (c *checkout) act(context.Context) error {
	c.effects.Add(1)
	return nil
}

func (c *checkout) ship(ctx context.Context, _ string) error { return c.act(ctx) }

func (c *checkout) charge(ctx context.Context) (string, error) { return "paid", c.act(ctx) }

func (c *checkout) chargeOrder(ctx context.Context, _ string) (string, error) { return c.charge(ctx) }

func enqueueJob(ctx context.Context, c *checkout) error { return c.shipLater(ctx, c.orderKey()) }

func actAfterCommit(ctx context.Context, c *checkout) error {
	return idem.AfterCommit(ctx, func(context.Context) { c.effects.Add(1) })
}

// sendWithPurpose picks a key as idem's HTTP, gRPC, and Connect clients do, for a provider that
// acts once for each key.
func sendWithPurpose(purpose string) contextUse {
	return func(ctx context.Context, c *checkout) error {
		key, err := enlist.OutgoingKey(idem.ContextWithPurpose(ctx, purpose))
		if err != nil || c.providerKeys[key] {
			return err
		}
		c.providerKeys[key] = true
		return c.act(ctx)
	}
}

func commitEnlisted(ctx context.Context, c *checkout) error {
	tx, err := c.store.db.BeginTx(ctx, nil)
	testenv.Must(c.t, err)
	if _, err := c.store.driver.(*idemsql.Store).Enlist(ctx, tx); err != nil {
		return errors.Join(err, tx.Rollback())
	}
	return errors.Join(c.act(ctx), tx.Commit())
}

func commitEnlistedWithPgx(ctx context.Context, c *checkout) error {
	return pgx.BeginFunc(ctx, c.store.pool, func(tx pgx.Tx) error {
		if _, err := c.store.driver.(*idempgx.Store).Enlist(ctx, tx); err != nil {
			return err
		}
		return c.act(ctx)
	})
}

func errorUnlessFound(_ any, found bool) error {
	if !found {
		return errors.New("not found in the context")
	}
	return nil
}
