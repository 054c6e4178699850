package timeouts

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/core"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
)

// Path is the route that receives the payments, by POST.
const Path = "/shop/pay"

type scenario struct {
	guarantee        idem.Guarantee
	ending           Ending
	transaction      transactionEnding
	isWebhook        bool
	timeoutIsOutside bool
	isLate           bool // the first run ends after the timeout
	outlastsRetry    bool // it's still going when the retry arrives
}

func (s scenario) String() string {
	return fmt.Sprintf("timeout outside: %t, late: %t", s.timeoutIsOutside, s.isLate)
}

// Payment is one request and its retry.
type Payment struct {
	// Protect is idem's middleware.
	Protect func(http.Handler) http.Handler
	// TimeoutIsOutside is true if the timeout middleware must come before Protect.
	TimeoutIsOutside bool

	scenario scenario
	ledger   ledger
	request  atomic.Pointer[http.Request] // the latest one that Protect passed on
	runs     atomic.Int32
	limits   deadlines
	mayEnd   chan struct{} // closed when a late first run may continue
}

// Limit returns a context whose deadline passes when the handler is late, so that no test waits for
// a clock.
func (p *Payment) Limit(ctx context.Context) context.Context { return p.limits.add(ctx) }

// Handle does the handler's work, and returns the error for it to return. write receives status 0
// if the handler sets none. newError creates the router's own error.
func (p *Payment) Handle(write func(status int, body string), newError func(status int) error) error {
	s := p.scenario
	isFirst := p.runs.Add(1) == 1
	if !isFirst {
		s = s.afterOutage()
	}

	ending := s.ending
	if ending.WritesEarly {
		write(ending.Status, ending.Body)
	}
	if s.transaction.enlists() {
		const transactionID = 1 // each run has only one
		if _, err := enlist.Transaction(p.request.Load().Context(), transactionID); err != nil {
			return err
		}
	}
	if isFirst && s.isLate {
		p.limits.expire()
		<-p.mayEnd
	}
	if s.transaction.pays() {
		p.ledger.pay(s.transaction.enlists())
	}

	switch {
	case ending.Panics:
		panic("bug")
	case ending.WrapsError:
		return fmt.Errorf("charge: %w", newError(ending.ErrorStatus))
	case ending.ErrorStatus != 0:
		return newError(ending.ErrorStatus)
	case !ending.WritesEarly && (ending.Status != 0 || ending.Body != ""):
		write(ending.Status, ending.Body)
	}
	return ending.Err
}

const statusBrokenConnection = 0

type response struct {
	status   int
	body     string
	replayed bool
}

type result struct {
	first, retry response
	runs         int32
	payments     int // only under idem.WithOwnTransaction
}

func newMiddleware(t *testing.T, s scenario, marks *ledger) func(http.Handler) http.Handler {
	t.Helper()
	logger := slog.New(slog.DiscardHandler)
	opts := []idem.OperationOption{idem.WithLogger(logger)}
	if s.guarantee != idem.ExactlyOnce {
		opts = append(opts, idem.WithLeaseTTL(time.Hour))
	}
	if s.transaction != "" {
		opts = append(opts, idem.WithOwnTransaction())
	}
	if s.isWebhook {
		opts = append(opts, idem.WithRetention(idem.DefaultRetention))
	}
	op, err := idem.New("payments", newStore(t, marks), s.guarantee, opts...)
	testenv.Must(t, err)
	core.Of(op).SkipStoreCheck()

	route := idemhttp.WithoutPrincipal()
	if s.isWebhook {
		route = idemhttp.WithWebhook(idemhttp.KeyFromHeader("Idempotency-Key"))
	}
	protect, err := idemhttp.New(op, route, idemhttp.WithLogger(logger))
	testenv.Must(t, err)
	return protect
}

// pay sends a request and its retry.
func (r Router) pay(t *testing.T, s scenario) result {
	t.Helper()
	firstEnded := make(chan struct{})
	endFirst := sync.OnceFunc(func() { close(firstEnded) })
	p := &Payment{TimeoutIsOutside: s.timeoutIsOutside, scenario: s, mayEnd: make(chan struct{})}
	protect := newMiddleware(t, s, &p.ledger)
	p.Protect = func(next http.Handler) http.Handler {
		protected := protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			p.request.Store(r)
			next.ServeHTTP(w, r)
		}))
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer endFirst()
			protected.ServeHTTP(w, r)
		})
	}
	url := r.Serve(t, p) + Path

	letRunEnd := sync.OnceFunc(func() { close(p.mayEnd) })
	defer letRunEnd()
	if r.Waits {
		letRunEnd()
	}
	first := post(t, url)
	if !s.outlastsRetry {
		letRunEnd()
	}
	<-firstEnded
	retry := post(t, url)
	return result{first: first, retry: retry, runs: p.runs.Load(), payments: p.ledger.countPayments()}
}

func post(t *testing.T, url string) response {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, http.NoBody)
	testenv.Must(t, err)
	request.Header.Set("Idempotency-Key", "pay-42")
	request.Close = true // net/http would repeat a request with this header if a reused connection broke

	res, err := http.DefaultClient.Do(request)
	if err != nil {
		return response{status: statusBrokenConnection}
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		return response{status: statusBrokenConnection}
	}
	return response{status: res.StatusCode, body: string(body), replayed: res.Header.Get("Idempotency-Replayed") != ""}
}
