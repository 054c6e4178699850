package idemgin_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestGoroutineReceivesTheSameAnswerBeforeAndAfterItsHandlerReturns(t *testing.T) {
	t.Parallel()
	quiet := idem.WithLogger(slog.New(slog.DiscardHandler))
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, quiet)
	emails := stores.Operation(t, "emails", stores.Memory(t), idem.AtLeastOnce, quiet)
	protect, err := idemhttp.New(op, idemgin.WithPrincipal(func(*gin.Context) (string, error) { return "ann", nil }))
	testenv.Must(t, err)
	notify := func(ctx context.Context) (string, error) {
		return enlist.OutgoingKey(idem.ContextWithPurpose(ctx, "notify"))
	}
	wantRefusals := func(when string, ctx context.Context) {
		unscoped := idem.Do(ctx, "7", func(context.Context) error { return nil }, idem.On(emails))
		if _, err := notify(ctx); !errors.Is(err, idem.ErrConfig) || !errors.Is(unscoped, idem.ErrConfig) {
			t.Errorf("%s: a request returned %v and a call without a scope %v, want ErrConfig", when, err, unscoped)
		}
	}

	var (
		copied, advised context.Context
		earlyKey        string
	)
	app := gin.New()
	app.Use(func(c *gin.Context) { // the router's own context no longer belongs to the run
		c.Next()
		testenv.Must(t, testenv.ErrorOf(notify(c)))
	})
	app.POST("/", idemgin.Middleware(protect), func(c *gin.Context) {
		copied, advised = c.Copy(), context.WithoutCancel(c.Request.Context()) //nolint:fatcontext // they outlast the handler on purpose
		wantRefusals("in the handler", copied)
		earlyKey, err = notify(advised)
		testenv.Must(t, err)
		c.Status(http.StatusCreated)
	})
	request := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody)
	request.Header.Set("Idempotency-Key", "order-7")
	app.ServeHTTP(httptest.NewRecorder(), request)

	wantRefusals("after the handler", copied)
	if lateKey, err := notify(advised); err != nil || lateKey != earlyKey {
		t.Errorf("with the request's context, got the key %q and %v, want %q", lateKey, err, earlyKey)
	}
}

func TestContextWithoutARequestBelongsToNoRun(t *testing.T) {
	t.Parallel()
	c, _ := gin.CreateTestContext(httptest.NewRecorder())
	op := stores.Operation(t, "emails", stores.Memory(t), idem.AtLeastOnce)
	testenv.Must(t, idem.Do(c, "7", func(context.Context) error { return nil }, idem.On(op)))
}

func TestOnlyACopyOfGinsContextCountsAsOne(t *testing.T) {
	t.Parallel()
	var original, copied bool
	app := gin.New()
	app.POST("/", func(c *gin.Context) { original, copied = enlist.IsRouterCopy(c), enlist.IsRouterCopy(c.Copy()) })
	app.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody))
	if original || !copied {
		t.Errorf("got %t for the original and %t for its copy", original, copied)
	}
}
