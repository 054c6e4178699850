package comparison_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/labstack/echo/v4"
	"github.com/labstack/echo/v4/middleware"
	echo5 "github.com/labstack/echo/v5"
	middleware5 "github.com/labstack/echo/v5/middleware"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/spy"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemecho5"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

// In these tests, one router serves every request, so it reuses its contexts as it does in a
// service.

const timeLimit = time.Second

func protectByCustomer(t *testing.T, store driver.Driver) func(http.Handler) http.Handler {
	t.Helper()
	customer := idemhttp.WithPrincipal(func(r *http.Request) (string, error) { return r.Header.Get("Customer"), nil })
	protect, err := idemhttp.New(stores.Operation(t, "payments", store, idem.AtLeastOnce), customer)
	testenv.Must(t, err)
	return protect
}

// postAs returns the response's status and body.
func postAs(app http.Handler, customer, path string) string {
	r := httptest.NewRequest(http.MethodPost, path, http.NoBody)
	r.Header.Set("Idempotency-Key", "k-1")
	r.Header.Set("Customer", customer)
	w := httptest.NewRecorder()
	app.ServeHTTP(w, r)
	return fmt.Sprint(w.Code, " ", w.Body)
}

func TestEchoNeverSendsIdemsLateResponseToTheNextClient(t *testing.T) {
	t.Parallel()
	for name, holdUp := range map[string]func(store *spy.Driver, until <-chan struct{}){
		"a receipt that's stored slowly": func(store *spy.Driver, until <-chan struct{}) {
			store.CompleteHook = func(_ context.Context, complete func() error) error {
				<-until
				return complete()
			}
		},
		"a claim that fails slowly": func(store *spy.Driver, until <-chan struct{}) {
			store.ClaimHooks = []spy.Hook{func(context.Context, func() error) error {
				<-until
				return spy.ErrCut
			}}
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			// A sync.Pool may drop a context, so one round might not reuse it.
			for range 10 {
				synctest.Test(t, func(t *testing.T) {
					store, nextClientArrived := spy.New(t), make(chan struct{})
					holdUp(store, nextClientArrived)
					app := echo.New()
					timeout := middleware.TimeoutWithConfig(middleware.TimeoutConfig{Timeout: timeLimit, ErrorMessage: "too late"}) //nolint:staticcheck // still in use
					app.POST("/pay", func(c echo.Context) error {
						return c.String(http.StatusCreated, "ann's receipt")
					}, timeout, idemecho4.Middleware(protectByCustomer(t, store)))
					app.POST("/balance", func(c echo.Context) error {
						close(nextClientArrived)
						time.Sleep(time.Hour)
						synctest.Wait()
						if header := c.Response().Header(); len(header) > 0 {
							t.Errorf("bob's response has ann's headers: %v", header)
						}
						return c.String(http.StatusOK, "bob's balance")
					})

					if got := postAs(app, "ann", "/pay"); got != "503 too late" {
						t.Errorf("ann received %q, want the timeout's response", got)
					}
					synctest.Wait()
					if got := postAs(app, "bob", "/balance"); got != "200 bob's balance" {
						t.Errorf("bob received %q, want his balance", got)
					}
				})
			}
		})
	}
}

// A different writer doesn't prove that echo reused the response, because middleware can replace it
// too.
func TestEchoWritesThroughAWriterThatAHookInstalls(t *testing.T) {
	t.Parallel()
	for name, work := range map[string]time.Duration{"in time": 0, "after a deadline": 2 * timeLimit} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				installed := httptest.NewRecorder()
				replaceWriter := func(next echo.HandlerFunc) echo.HandlerFunc {
					return func(c echo.Context) error {
						response := c.Response()
						response.Before(func() { response.Writer = installed })
						return next(c)
					}
				}
				app := echo.New()
				app.POST("/pay", func(c echo.Context) error {
					time.Sleep(work)
					return c.String(http.StatusCreated, "ann's receipt")
				}, replaceWriter, middleware.ContextTimeout(timeLimit), idemecho4.Middleware(protectByCustomer(t, spy.New(t))))

				postAs(app, "ann", "/pay")
				if installed.Code != http.StatusCreated || installed.Body.String() != "ann's receipt" {
					t.Errorf("the hook's writer received %d %q, want the whole response", installed.Code, installed.Body)
				}
			})
		})
	}
}

func TestHandwrittenGinTimeoutKeepsItsStatus(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		handlerMayEnd, chainEnded := make(chan struct{}), make(chan struct{})
		timeout := func(c *gin.Context) {
			ctx, cancel := context.WithTimeout(c.Request.Context(), timeLimit)
			defer cancel()
			c.Request = c.Request.WithContext(ctx)
			go func() {
				defer close(chainEnded)
				c.Next()
			}()
			<-ctx.Done()
			synctest.Wait()
			c.AbortWithStatusJSON(http.StatusGatewayTimeout, "too late")
		}
		app := gin.New()
		app.POST("/pay", timeout, idemgin.Middleware(protectByCustomer(t, spy.New(t))), func(*gin.Context) { <-handlerMayEnd })

		if got := postAs(app, "ann", "/pay"); got != "504 " {
			t.Errorf("got %q for an unfinished payment, want a 504 without a body", got)
		}
		close(handlerMayEnd)
		<-chainEnded
	})
}

func TestLateGinHandlerThatKeptItsWriterLeavesTheNextStatusAlone(t *testing.T) {
	t.Parallel()
	// A sync.Pool may drop a context, so one round might not reuse it.
	for range 10 {
		synctest.Test(t, func(t *testing.T) {
			nextClientArrived, nextClientLeft := make(chan struct{}), make(chan struct{})
			defer close(nextClientLeft)
			timeout := func(c *gin.Context) {
				ctx, cancel := context.WithCancel(c.Request.Context())
				defer cancel()
				c.Request = c.Request.WithContext(ctx)
				client := c.Writer
				go c.Next()
				synctest.Wait()
				c.Abort()
				client.WriteHeader(http.StatusGatewayTimeout)
			}
			app := gin.New()
			app.POST("/pay", timeout, idemgin.Middleware(protectByCustomer(t, spy.New(t))), gin.WrapF(func(w http.ResponseWriter, _ *http.Request) {
				<-nextClientArrived
				w.WriteHeader(http.StatusPaymentRequired)
				<-nextClientLeft
			}))
			app.POST("/balance", func(*gin.Context) {
				close(nextClientArrived)
				synctest.Wait()
			})

			postAs(app, "ann", "/pay")
			if got := postAs(app, "bob", "/balance"); got != "200 " {
				t.Errorf("bob received %q, want his own 200", got)
			}
		})
	}
}

// lateRouter builds a router whose handler outlasts its time limit, and only then reads its
// customer's name and sends it back.
type lateRouter func(protect func(http.Handler) http.Handler) http.Handler

func lateGin(protect func(http.Handler) http.Handler) http.Handler {
	app := gin.New()
	app.POST("/pay", idemgin.Middleware(protect), func(c *gin.Context) {
		time.Sleep(3 * timeLimit)
		c.String(http.StatusCreated, c.GetHeader("Customer"))
	})
	return app
}

func lateEcho4(protect func(http.Handler) http.Handler) http.Handler {
	app := echo.New()
	app.POST("/pay", func(c echo.Context) error {
		time.Sleep(3 * timeLimit)
		return c.String(http.StatusCreated, c.Request().Header.Get("Customer"))
	}, idemecho4.Middleware(protect), middleware.ContextTimeout(timeLimit))
	return app
}

func lateEcho5(protect func(http.Handler) http.Handler) http.Handler {
	app := echo5.New()
	app.POST("/pay", func(c *echo5.Context) error {
		time.Sleep(3 * timeLimit)
		return c.String(http.StatusCreated, c.Request().Header.Get("Customer"))
	}, idemecho5.Middleware(protect), middleware5.ContextTimeout(timeLimit))
	return app
}

// See "Timeouts in gin and echo" in serve-http.md.
func TestRecommendedTimeoutsKeepCustomersApart(t *testing.T) {
	t.Parallel()
	for name, build := range map[string]lateRouter{"gin": lateGin, "echo 4": lateEcho4, "echo 5": lateEcho5} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				app := http.TimeoutHandler(build(protectByCustomer(t, spy.New(t))), 2*timeLimit, "too late")
				var customers sync.WaitGroup
				for i := range 50 {
					customers.Go(func() {
						customer := "customer " + strconv.Itoa(i)
						first := postAs(app, customer, "/pay")
						time.Sleep(2 * timeLimit)
						if retry := postAs(app, customer, "/pay"); first != "503 too late" || retry != "201 "+customer {
							t.Errorf("%s received %q and then %q, want a timeout and then their own receipt", customer, first, retry)
						}
					})
					time.Sleep(timeLimit / 3)
				}
				customers.Wait()
			})
		})
	}
}
