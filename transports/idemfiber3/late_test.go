package idemfiber3_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"time"

	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/timeout"
	"github.com/valyala/fasthttp"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemhttp"
)

type retryResponse struct {
	status   int
	body     string
	replayed bool
}

// retryAfterLate lets handler run only once the default timeout has responded, and returns what a
// retry receives.
func retryAfterLate(t *testing.T, config fiber.Config, handler fiber.Handler) retryResponse {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	op := must(idem.New("payments", must(idemmemory.New()), idem.AtLeastOnce, idem.WithLogger(logger), idem.WithLeaseTTL(time.Hour)))
	protect := idemfiber3.Middleware(must(idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(logger))))

	// The timeout middleware gives up as soon as its context ends, and only the first request's
	// does.
	var giveUp context.CancelFunc
	timedOut, ended := make(chan struct{}), make(chan struct{})
	end := sync.OnceFunc(func() { close(ended) })
	limited := timeout.New(func(c fiber.Ctx) error {
		defer end()
		return protect(c)
	}, timeout.Config{Timeout: time.Hour})

	app := fiber.New(config)
	app.Post("/pay", func(c fiber.Ctx) error {
		if giveUp != nil {
			return protect(c)
		}
		ctx, cancel := context.WithCancel(c.Context())
		defer cancel()
		giveUp = cancel
		c.SetContext(ctx)
		return limited(c)
	}, func(c fiber.Ctx) error {
		giveUp()
		<-timedOut
		return handler(c)
	})

	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	server := &fasthttp.Server{Handler: app.Handler()}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { testenv.Must(t, listener.Close()) })

	pay := func() retryResponse {
		request := must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+listener.Addr().String()+"/pay", http.NoBody))
		request.Header.Set("Idempotency-Key", "pay-42")
		res, err := http.DefaultClient.Do(request)
		testenv.Must(t, err)
		defer res.Body.Close()
		return retryResponse{status: res.StatusCode, body: string(must(io.ReadAll(res.Body))), replayed: res.Header.Get("Idempotency-Replayed") != ""}
	}
	pay()
	close(timedOut)
	<-ended
	return pay()
}

func TestLateSendStatusIsReplayed(t *testing.T) {
	t.Parallel()
	got := retryAfterLate(t, fiber.Config{}, func(c fiber.Ctx) error { return c.SendStatus(http.StatusOK) })
	if got.status != http.StatusOK || !got.replayed {
		t.Errorf("got %+v, want a replayed 200", got)
	}
}

func TestLateDeclineIsReplayedIfTheErrorHandlerKeepsIt(t *testing.T) {
	t.Parallel()
	onlyLogs := fiber.Config{ErrorHandler: func(fiber.Ctx, error) error { return nil }}
	got := retryAfterLate(t, onlyLogs, func(c fiber.Ctx) error {
		_ = c.Status(http.StatusPaymentRequired).SendString("declined")
		return idem.Permanent(errors.New("card declined"))
	})
	if want := (retryResponse{status: http.StatusPaymentRequired, body: "declined", replayed: true}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestLateStreamThatFailsIsNotReplayedAsASuccess(t *testing.T) {
	t.Parallel()
	got := retryAfterLate(t, fiber.Config{}, func(c fiber.Ctx) error {
		return c.SendStream(iotest.ErrReader(errors.New("the provider hung up")))
	})
	if got.status < http.StatusBadRequest {
		t.Errorf("got %+v, want a failure", got)
	}
}

func TestLateStreamIsReplayed(t *testing.T) {
	t.Parallel()
	got := retryAfterLate(t, fiber.Config{}, func(c fiber.Ctx) error { return c.SendStream(strings.NewReader("paid")) })
	if want := (retryResponse{status: http.StatusOK, body: "paid", replayed: true}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
