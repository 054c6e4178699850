package routers_test

import (
	"errors"
	"maps"
	"net/http"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

// ginWithOuterErrorHandler responds to errors in earlier middleware, so the stored response has no
// body.
func ginWithOuterErrorHandler(protect rules.Middleware, fn handler) http.Handler {
	app := gin.New()
	app.Use(func(c *gin.Context) {
		if c.Next(); len(c.Errors) > 0 && !c.Writer.Written() {
			c.String(statusFor(c.Errors.Last()), "central")
		}
	}, idemgin.Middleware(protect))
	app.POST("/payments", func(c *gin.Context) { _ = c.Error(fn(c.Writer, c.Request)) })
	return app
}

func TestReplayHookChangesOnlyWhatItEdits(t *testing.T) {
	t.Parallel()
	builders := map[string]func(rules.Middleware, handler) http.Handler{"idemgin, outer error handler": ginWithOuterErrorHandler}
	maps.Copy(builders, adapters)
	hooks := map[string]struct {
		edit       func(*idemhttp.Response)
		wantStatus int
		wantBody   string // "*" stands for the stored body, which some routers leave empty
	}{
		"nothing": {func(*idemhttp.Response) {}, http.StatusPaymentRequired, "central"},
		"status":  {func(res *idemhttp.Response) { res.Status = http.StatusGone }, http.StatusGone, "*"},
		"status and body": {
			func(res *idemhttp.Response) { res.Status, res.Body = http.StatusGone, []byte("edited") }, http.StatusGone, "edited",
		},
	}

	for router, build := range builders {
		for edits, hook := range hooks {
			t.Run(router+"/"+edits, func(t *testing.T) {
				t.Parallel()
				declined := errors.Join(statusError(http.StatusPaymentRequired))
				payments, err := idem.New("payments", memory(t), idem.AtLeastOnce, idem.ReplayableSentinel("declined", declined))
				testenv.Must(t, err)
				wantBody := hook.wantBody
				protect, err := idemhttp.New(payments, idemhttp.WithoutPrincipal(),
					idemhttp.WithBeforeReplay(func(res *idemhttp.Response, _ *http.Request) {
						res.Header.Set("Vary", "Origin")
						if wantBody == "*" {
							wantBody = string(res.Body)
						}
						hook.edit(res)
					}))
				testenv.Must(t, err)
				app := build(protect, func(http.ResponseWriter, *http.Request) error { return declined })

				if first := post(app); first.Code != http.StatusPaymentRequired {
					t.Fatalf("the first request received %d %s, want a decline", first.Code, first.Body)
				}
				replay := post(app)
				if replay.Code != hook.wantStatus || replay.Body.String() != wantBody || replay.Header().Get("Vary") != "Origin" {
					t.Errorf("got %d %q with %v, want %d %q with the hook's header", replay.Code, replay.Body, replay.Header(), hook.wantStatus, wantBody)
				}
			})
		}
	}
}
