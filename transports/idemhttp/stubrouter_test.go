package idemhttp_test

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/internal/chain"
	"github.com/idem-go/idem/transports/internal/router"
)

// A stubRouter uses a [chain.Link] as the real adapters do, which package integration tests.
type stubRouter uint8

const (
	likeEcho     stubRouter = iota // has its own error type, and a central error handler
	likeGin                        // collects errors for earlier middleware
	ignoringErrs                   // has neither
)

// statusError is the router's own error type.
type statusError struct {
	status int
	cause  error
}

func (e *statusError) Error() string { return fmt.Sprint("status ", e.status) }
func (e *statusError) Unwrap() error { return e.cause }

type statusErrors struct{}

func (statusErrors) New(status int, _ string) error { return &statusError{status: status} }
func (statusErrors) Sentinels() []error             { return nil }

func (statusErrors) Status(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.status
	}
	return 0
}

func (statusErrors) Message(err error) (string, bool) {
	e, ok := errors.AsType[*statusError](err)
	return err.Error(), ok && e.cause == nil
}

// errNoFunds is registered with each [stubRoute]'s operation.
var errNoFunds = errors.New("no funds")

// stubRoute is a protected route of a stubRouter.
type stubRoute struct {
	router  stubRouter
	store   *transactionalMemory
	protect func(http.Handler) http.Handler
	log     testenv.Log

	runs, renderings int
}

func newStubRoute(t *testing.T, rt stubRouter, g idem.Guarantee, opOpts []idem.OperationOption, opts ...idemhttp.Option) *stubRoute {
	t.Helper()
	s := &stubRoute{router: rt, store: &transactionalMemory{Store: stores.Memory(t)}}
	common := []idem.OperationOption{idem.ReplayableSentinel("no-funds", errNoFunds)}
	if g == idem.ExactlyOnce {
		common = append(common, idem.WithFailurePolicy(idem.PolicyRelease))
	}
	op := stores.Operation(t, "payments", s.store, g, append(common, opOpts...)...)
	var err error
	s.protect, err = idemhttp.New(op, append(opts, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(s.log.Logger()))...)
	testenv.Must(t, err)
	return s
}

// restOfChain stands for an adapter and the handlers that follow it.
type restOfChain func(w http.ResponseWriter, r *http.Request, link *chain.Link)

func returning(err error) restOfChain {
	return func(_ http.ResponseWriter, _ *http.Request, link *chain.Link) { link.End.Errors = chain.Returned(err) }
}

func settingStatus(status int) restOfChain {
	return func(_ http.ResponseWriter, _ *http.Request, link *chain.Link) { link.End.Status = status }
}

func keyedPost(ctx context.Context) *http.Request {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/pay", http.NoBody)
	r.Header.Set(idemhttp.DefaultKeyHeader, "k")
	return r
}

// send describes what the middleware sent, and what it left for the router.
func (s *stubRoute) send(r *http.Request, rest restOfChain) string {
	link := &chain.Link{CollectsErrors: s.router == likeGin}
	if s.router == likeEcho {
		link.Errors = statusErrors{}
		link.Render = func(w http.ResponseWriter, err error) {
			s.renderings++
			if errors.Is(err, errNoFunds) {
				http.Error(w, "rendered", cmp.Or(link.Errors.Status(err), http.StatusPaymentRequired))
				return
			}
			http.Error(w, "rendered", cmp.Or(link.Errors.Status(err), http.StatusInternalServerError))
		}
	}
	w := httptest.NewRecorder()
	w.Code = 0
	s.protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.runs++
		rest(w, r, link)
	})).ServeHTTP(w, router.Attach(r, s, link))

	var parts []string
	if w.Code != 0 {
		var problem idemhttp.Problem
		_ = json.Unmarshal(w.Body.Bytes(), &problem) // other bodies are shown as they are
		parts = append(parts, strings.TrimSpace(fmt.Sprint("sent ", w.Code, " ", cmp.Or(problem.Code, w.Body.String()))))
	}
	if link.Answered {
		parts = append(parts, "router is silenced")
	}
	if link.End.Status != 0 {
		parts = append(parts, fmt.Sprint("router has status ", link.End.Status))
	}
	for _, e := range link.End.Errors {
		parts = append(parts, fmt.Sprintf("router has error %q", e.Err))
	}
	return strings.Join(parts, ", ")
}

// wants sends a request with a key, and checks its description and the number of runs so far.
func (s *stubRoute) wants(t *testing.T, rest restOfChain, want string, runs int) {
	t.Helper()
	if got := s.send(keyedPost(t.Context()), rest); got != want || s.runs != runs {
		t.Errorf("got %s after %d runs, want %s after %d", got, s.runs, want, runs)
	}
}

// transactionalMemory is the memory store with transactions that hold only the record.
type transactionalMemory struct {
	*idemmemory.Store

	nextFailure   error  // rolls back the next transaction after its function returns
	afterRollback func() // called once, unless it's nil
	lastOutcome   []byte
}

func (s *transactionalMemory) Capabilities() driver.Capabilities {
	caps := s.Store.Capabilities()
	caps.Guarantees = driver.GuaranteeSet(driver.AtLeastOnce, driver.AtMostOnce, driver.ExactlyOnce)
	return caps
}

func (s *transactionalMemory) Transact(ctx context.Context, p driver.TransactParams, fn driver.TransactFunc) (res driver.TransactResult, err error) {
	p.Claim.Guarantee, p.Claim.Token = driver.AtLeastOnce, stores.NewToken() // a released token can't claim again
	if res.Claim, err = s.Claim(ctx, p.Claim); err != nil || res.Claim.Decision != driver.DecisionClaimed {
		return res, err
	}
	outcome, err := fn(ctx, res.Claim)
	if err = cmp.Or(s.nextFailure, err); err == nil {
		s.lastOutcome, outcome.Token = outcome.Outcome, p.Claim.Token
		res.Complete, err = s.Complete(ctx, outcome)
		return res, err
	}

	_, _ = s.Release(ctx, driver.ReleaseParams{Key: p.Claim.Key, Token: p.Claim.Token})
	meanwhile := s.afterRollback
	s.nextFailure, s.afterRollback = nil, nil
	if meanwhile != nil {
		meanwhile()
	}
	return res, err
}
