package routers_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestMain(m *testing.M) {
	gin.SetMode(gin.ReleaseMode)
	testenv.UseMemory()
	leaks.VerifyTestMain(m)
}

type builder = func(protect rules.Middleware, fn http.Handler) http.Handler

// routers builds a server for each router, with the middleware around its routes. The tests of
// package idemhttp use the standard mux with the middleware inside it, around each handler.
var routers = map[string]builder{
	"huma":       inHuma,
	"idemgin":    through("idemgin", nil),
	"idemecho4":  through("idemecho4", nil),
	"idemecho5":  through("idemecho5", nil),
	"idemfiber2": through("idemfiber2", nil),
	"idemfiber3": through("idemfiber3", nil),

	"net/http, outside": func(protect rules.Middleware, fn http.Handler) http.Handler {
		mux := http.NewServeMux()
		mux.Handle("/payments", fn)
		mux.Handle("/refunds", fn)
		return protect(mux)
	},
	"chi": func(protect rules.Middleware, fn http.Handler) http.Handler {
		r := chi.NewRouter()
		r.Use(protect)
		r.Handle("/payments", fn)
		r.Handle("/refunds", fn)
		return r
	},
	"gin": func(protect rules.Middleware, fn http.Handler) http.Handler {
		g := gin.New()
		g.Any("/payments", gin.WrapH(protect(fn)))
		g.Any("/refunds", gin.WrapH(protect(fn)))
		return g
	},
}

func TestRulesHoldUnderEveryRouter(t *testing.T) {
	t.Parallel()
	for name, build := range routers {
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
			for _, http2 := range []bool{false, true} {
				if http2 && !testenv.All() {
					continue
				}
				t.Run(fmt.Sprintf("%s/%v/http2=%v", name, g, http2), func(t *testing.T) {
					t.Parallel()
					setup := rules.Setup{Open: memory, Guarantee: g, HTTP2: http2, Build: build, Buffered: strings.HasPrefix(name, "idemfiber")}
					if g == idem.ExactlyOnce {
						setup.Open = sqlite
					}
					setup.Run(t)
				})
			}
		}
	}
}

func sqlite(t *testing.T) driver.Driver {
	t.Helper()
	return allstores.Open(t, testenv.SQLite)
}

func memory(t *testing.T) driver.Driver {
	t.Helper()
	return stores.Memory(t)
}

func TestGinHandlerCanStreamItsResponse(t *testing.T) {
	t.Parallel()
	s := rules.Setup{Open: memory, Guarantee: idem.AtLeastOnce, Build: func(protect rules.Middleware, fn http.Handler) http.Handler {
		g := gin.New()
		g.POST("/payments", func(c *gin.Context) {
			fn.ServeHTTP(httptest.NewRecorder(), c.Request)
			lines := 0
			c.Stream(func(w io.Writer) bool {
				lines++
				_, _ = io.WriteString(w, "line\n")
				return lines < 3
			})
		})
		return protect(g)
	}}
	v := s.Serve(t)
	v.Handler = func(http.ResponseWriter, *http.Request) {}
	for range 2 {
		if a := v.Send(rules.Request{Key: "k"}); a.Body != "line\nline\nline\n" || v.Runs.Load() != 1 {
			t.Errorf("got %+v after %d runs, want three lines and 1 run", a, v.Runs.Load())
		}
	}
}

func TestBrokenResponseIsNotEmptyAlthoughGinRecoversThePanic(t *testing.T) {
	t.Parallel()
	s := rules.Setup{Open: memory, Guarantee: idem.AtLeastOnce, Build: func(protect rules.Middleware, fn http.Handler) http.Handler {
		g := gin.New()
		g.Use(gin.RecoveryWithWriter(io.Discard))
		g.POST("/payments", gin.WrapH(protect(fn)))
		return g
	}}
	v := s.Serve(t)
	v.Handler = func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, "a part")
		panic(http.ErrAbortHandler)
	}
	if a, err := v.Try(t.Context(), rules.Request{Key: "k"}); err == nil {
		t.Errorf("got %+v, want a broken connection", a)
	}
}

func TestFallbackHandlersResponseIsStoredUnlessItReportsAMissingRoute(t *testing.T) {
	t.Parallel()
	for name, build := range map[string]builder{
		"chi": func(protect rules.Middleware, fn http.Handler) http.Handler {
			app := chi.NewRouter()
			app.Use(protect)
			app.Get("/health", fn.ServeHTTP) // chi skips its middleware if it has no routes
			app.NotFound(fn.ServeHTTP)
			return app
		},
		"gin": func(protect rules.Middleware, fn http.Handler) http.Handler {
			app := gin.New()
			app.Use(idemgin.Middleware(protect))
			app.NoRoute(gin.WrapH(fn))
			return app
		},
	} {
		for status, want := range map[int]int{http.StatusCreated: 1, http.StatusNotFound: 2, http.StatusMethodNotAllowed: 2} {
			protect, err := idemhttp.New(stores.Operation(t, "payments", stores.Memory(t), idem.AtMostOnce), idemhttp.WithoutPrincipal())
			testenv.Must(t, err)
			runs := 0
			app := build(protect, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				runs++
				http.Error(w, "from the old service", status)
			}))
			post(app)
			if got := post(app).Code; got != status || runs != want {
				t.Errorf("%s: the retry got %d after %d runs, want %d after %d", name, got, runs, status, want)
			}
		}
	}
}
