package entrypoints_test

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	fiber2 "github.com/gofiber/fiber/v2"
	adaptor2 "github.com/gofiber/fiber/v2/middleware/adaptor"
	fiber3 "github.com/gofiber/fiber/v3"
	adaptor3 "github.com/gofiber/fiber/v3/middleware/adaptor"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
)

// ownContextRoutes pass the router's own context to the work, which doesn't lead to the request's
// context.
var ownContextRoutes = map[string]route{
	"gin's own context": func(protect middleware, fn work) http.Handler {
		app := gin.New()
		app.POST("/orders", idemgin.Middleware(protect), func(c *gin.Context) {
			if err := fn(c); err != nil {
				_ = c.Error(err)
			}
		})
		return app
	},
	"fasthttp's context in Fiber 2": func(protect middleware, fn work) http.Handler {
		app := fiber2.New()
		app.Post("/orders", idemfiber2.Middleware(protect), func(c *fiber2.Ctx) error { return fn(context.WithoutCancel(c.Context())) })
		return adaptor2.FiberApp(app)
	},
	"Fiber 3's own context": func(protect middleware, fn work) http.Handler {
		app := fiber3.New()
		app.Post("/orders", idemfiber3.Middleware(protect), func(c fiber3.Ctx) error { return fn(c) })
		return adaptor3.FiberApp(app)
	},
}

// orderBook is a database in which a handler commits its own transactions.
type orderBook struct{ store *idemsql.Store }

func newOrderBook(tb testing.TB) orderBook {
	tb.Helper()
	store, db := allstores.SQL(tb, testenv.SQLite)
	db.MustExec("CREATE TABLE orders (id integer)")
	return orderBook{store.(*idemsql.Store)}
}

// add inserts an order in an enlisted transaction, and commits unless beforeCommit fails.
func (b orderBook) add(ctx context.Context, beforeCommit work) error {
	// The timeout hides the type of a router's context. database/sql must not watch that context,
	// because routers reuse it.
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	tx, err := b.store.DB().Beginx()
	if err != nil {
		return err
	}
	defer func() { _ = tx.Rollback() }()

	ctx, err = b.store.Enlist(ctx, tx)
	if err != nil {
		return err
	}
	if err := errors.Join(testenv.ErrorOf(tx.Exec("INSERT INTO orders VALUES (7)")), beforeCommit(ctx)); err != nil {
		return err
	}
	return tx.Commit()
}

func TestEnlistedTransactionCommitsOnceWithItsJobBehindEveryDoor(t *testing.T) {
	t.Parallel()
	all := maps.Clone(doors)
	for name, r := range ownContextRoutes {
		all[name] = overHTTP(r)
	}
	for name, through := range all {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var book orderBook
			newStore := idemtest.WithStore(func(tb testing.TB) driver.Driver {
				tb.Helper()
				book = newOrderBook(tb)
				return book.store
			})
			oneOrder := idemtest.WithCheck(func(end idemtest.End) error {
				if end.Succeeded {
					return allstores.WantRows(book.store.DB(), "orders", 1)
				}
				return allstores.WantRows(book.store.DB(), "orders", 0, 1)
			})

			idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
				book := book
				emails, email := quietOperation(p, "emails", idem.AtLeastOnce), p.Effect("email", idemtest.MayRepeat(), idemtest.After())
				send, err := idem.Later(emails, "send", idem.KeyOf(itself), func(ctx context.Context, _ string) error {
					return testenv.ErrorOf(email.Do(ctx, ""))
				})
				p.Must(err)
				p.Resume(emails)

				return through(p, quietOperation(p, "orders", idem.AtLeastOnce, idem.WithOwnTransaction()), func(ctx context.Context) error {
					return book.add(ctx, func(ctx context.Context) error { return send(ctx, key) })
				})
			}, newStore, oneOrder)
		})
	}
}

func TestRoutersOwnContextHidesNoMistakeWithEnlist(t *testing.T) {
	t.Parallel()
	for name, r := range ownContextRoutes {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			book := newOrderBook(t)
			plain := stores.Operation(t, "plain", book.store, idem.AtLeastOnce)
			own := stores.Operation(t, "own", book.store, idem.AtLeastOnce, idem.WithOwnTransaction())
			send, err := idem.Later(plain, "send", idem.KeyOf(itself), func(context.Context, string) error { return nil })
			testenv.Must(t, err)
			wantRefusal := func(mistake string, op *idem.Operation, fn work) {
				var got error
				r(protection(func(err error) { testenv.Must(t, err) }, op), func(ctx context.Context) error {
					got = fn(ctx)
					return got
				}).ServeHTTP(httptest.NewRecorder(), newRequest())
				if !errors.Is(got, idem.ErrConfig) {
					t.Errorf("%s: got %v, want ErrConfig", mistake, got)
				}
			}

			wantRefusal("the operation lacks the option", plain, func(ctx context.Context) error {
				return book.add(ctx, func(context.Context) error { return nil })
			})
			wantRefusal("a job is enqueued outside the transaction", own, func(ctx context.Context) error { return send(ctx, key) })
			wantRefusal("AfterCommit", own, func(ctx context.Context) error { return idem.AfterCommit(ctx, func(context.Context) {}) })
		})
	}
}

func TestOnlyASuccessWithoutEnlistIsReportedBehindEveryDoor(t *testing.T) {
	t.Parallel()
	must := func(err error) { testenv.Must(t, err) }
	senders := map[string]func(*idem.Operation, work){
		"gRPC":    func(op *idem.Operation, fn work) { _ = grpcClient(must, op, fn)(t.Context()) },
		"Connect": func(op *idem.Operation, fn work) { _ = connectClient(must, op, fn)(t.Context()) },
	}
	for name, r := range routes {
		senders[name] = func(op *idem.Operation, fn work) {
			r(protection(must, op), fn).ServeHTTP(httptest.NewRecorder(), newRequest())
		}
	}

	for name, send := range senders {
		for result, want := range map[error]int{nil: 1, errDeclined: 0} {
			log := new(testenv.Log)
			op := stores.Operation(t, "orders", newOrderBook(t).store, idem.AtLeastOnce, idem.WithOwnTransaction(), idem.WithLogger(log.Logger()))
			send(op, func(context.Context) error { return result })
			if got := log.Lines("without enlisting"); len(got) != want {
				t.Errorf("%s: after %v, got the warnings %q, want %d", name, result, got, want)
			}
		}
	}
}
