package routers_test

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"
	fiber2 "github.com/gofiber/fiber/v2"
	fiber3 "github.com/gofiber/fiber/v3"
	echo4 "github.com/labstack/echo/v4"
	echo5 "github.com/labstack/echo/v5"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemecho4"
	"github.com/idem-go/idem/transports/idemecho5"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

// failingPrincipal returns a principal function for a router whose context has the type C. It fails
// while currentErr returns an error.
func failingPrincipal[C any](currentErr func() error) func(C) (string, error) {
	return func(C) (string, error) { return "ann", currentErr() }
}

// callerChecks returns each option that decides who a caller of the adapter is. They fail while
// currentErr returns an error.
func callerChecks(adapter string, currentErr func() error) map[string]idemhttp.Option {
	ownPrincipal := map[string]idemhttp.Option{
		"idemgin":    idemgin.WithPrincipal(failingPrincipal[*gin.Context](currentErr)),
		"idemecho4":  idemecho4.WithPrincipal(failingPrincipal[echo4.Context](currentErr)),
		"idemecho5":  idemecho5.WithPrincipal(failingPrincipal[*echo5.Context](currentErr)),
		"idemfiber2": idemfiber2.WithPrincipal(failingPrincipal[*fiber2.Ctx](currentErr)),
		"idemfiber3": idemfiber3.WithPrincipal(failingPrincipal[fiber3.Ctx](currentErr)),
	}
	return map[string]idemhttp.Option{
		"the adapter's WithPrincipal": ownPrincipal[adapter],
		"idemhttp.WithPrincipal":      idemhttp.WithPrincipal(failingPrincipal[*http.Request](currentErr)),
		"idemhttp.WithAuthorize":      idemhttp.WithAuthorize(func(*http.Request) error { return currentErr() }),
	}
}

func TestOnlyACertainOutageOfACallerCheckAsksForARetryBehindEveryAdapter(t *testing.T) {
	t.Parallel()
	down := fmt.Errorf("no session: %w", io.ErrUnexpectedEOF)
	declined := errors.Join(statusError(http.StatusPaymentRequired))

	for adapter, build := range adapters {
		for outcome, handlerErr := range map[string]error{"payment": nil, "decline": declined} {
			t.Run(adapter+"/"+outcome, func(t *testing.T) {
				t.Parallel()
				var checkErr error
				for name, check := range callerChecks(adapter, func() error { return checkErr }) {
					var log testenv.Log
					payments := stores.Operation(t, "payments", memory(t), idem.AtLeastOnce, idem.ReplayableSentinel("declined", declined))
					protect, err := idemhttp.New(payments, idemhttp.WithLogger(log.Logger()), idemhttp.WithoutPrincipal(), check)
					testenv.Must(t, err)
					runs := 0
					app := build(protect, func(w http.ResponseWriter, _ *http.Request) error {
						runs++
						if handlerErr != nil {
							return handlerErr
						}
						return testenv.ErrorOf(io.WriteString(w, "paid"))
					})
					wantRefusal := func(err error, status int, retryAfter string) {
						t.Helper()
						checkErr = err
						if got := post(app); got.Code != status || got.Header().Get("Retry-After") != retryAfter {
							t.Errorf("%s, %v: got %d %v, want %d with Retry-After %q", name, err, got.Code, got.Header(), status, retryAfter)
						}
						checkErr = nil
					}

					first := post(app)
					wantRefusal(fmt.Errorf("authenticate: %w", idem.Transient(down)), http.StatusServiceUnavailable, "1")
					log.WantLines(t, 1, "no session")
					wantRefusal(down, http.StatusForbidden, "")
					wantRefusal(idem.Permanent(idem.Transient(down)), http.StatusForbidden, "")
					if retry := post(app); retry.Code != first.Code || retry.Body.String() != first.Body.String() || runs != 1 {
						t.Errorf("%s: got %d %s after %d runs, want a replay of %d %s", name, retry.Code, retry.Body, runs, first.Code, first.Body)
					}
				}
			})
		}
	}
}
