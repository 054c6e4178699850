package tests_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

// failingRequest fails the nth request and any repeats of it.
type failingRequest struct {
	mu     sync.Mutex
	n      int
	failed string
}

func (f *failingRequest) before(_ context.Context, params any) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	request := fmt.Sprintf("%#v", params)
	if f.n--; f.n == 0 {
		f.failed = request
	}
	if request == f.failed {
		return errCut
	}
	return nil
}

func TestEveryFailedRequestIsReportedAsTheStoresError(t *testing.T) {
	t.Parallel()
	withJobs := func(s *saga) *outbox {
		o := newOutbox(s.t, s.store)
		o.call("dead", errLong)
		o.call("waiting", errBrokerDown)
		s.do(timeOut)
		return o
	}
	list := func(p admin.ListParams) func(*saga, *admin.Store) action {
		return func(s *saga, tools *admin.Store) action {
			withJobs(s)
			return func(ctx context.Context) error { return testenv.ErrorOf(tools.List(ctx, p)) }
		}
	}
	review := func(f admin.Finding) func(*saga, *admin.Store) action {
		return func(s *saga, tools *admin.Store) action {
			r := s.resumable(reserve, pay).record()
			return func(ctx context.Context) error { return testenv.ErrorOf(tools.Review(ctx, &r, f, admin.Attended)) }
		}
	}

	for name, prepare := range map[string]func(*saga, *admin.Store) action{
		"list with the rest":   list(admin.ListParams{Scan: 1, SearchesRest: true}),
		"search":               list(admin.ListParams{Key: "k", Scan: admin.ScanAll}),
		"review of not run":    review(admin.FoundNotRun()),
		"review of an outcome": review(admin.FoundFailure("declined")),
		"overview": func(s *saga, tools *admin.Store) action {
			withJobs(s)
			return func(ctx context.Context) error { return testenv.ErrorOf(tools.Overview(ctx, 1)) }
		},
		"dead letters": func(s *saga, tools *admin.Store) action {
			withJobs(s)
			return func(ctx context.Context) error { return testenv.ErrorOf(tools.DeadLetters(ctx, "events", "publish")) }
		},
		"retry of dead letters": func(s *saga, tools *admin.Store) action {
			letters := deadLettersOf(s.t, withJobs(s).Store)
			return func(ctx context.Context) error { return testenv.ErrorOf(tools.RetryDeadLetters(ctx, letters, why)) }
		},
		"retry of waiting jobs": func(s *saga, tools *admin.Store) action {
			withJobs(s)
			return func(ctx context.Context) error { return testenv.ErrorOf(tools.RetryAll(ctx, "events", "publish", why)) }
		},
		"samples of a step": func(s *saga, tools *admin.Store) action {
			r := s.do(pay).record()
			return func(ctx context.Context) error { return testenv.ErrorOf(tools.SampleStepResults(ctx, &r, "pay")) }
		},
		"key of a step": func(s *saga, tools *admin.Store) action {
			calls := []admin.Record{s.do(timeOut).record()}
			return func(ctx context.Context) error { return testenv.ErrorOf(tools.CheckStepKeys(ctx, calls, nil)) }
		},
	} {
		for n, isLast := 1, false; !isLast; n++ {
			synctest.Test(t, func(t *testing.T) {
				s, fault := newSaga(t), &failingRequest{n: n}
				act := prepare(s, admin.New(&staged{fullStore: s.store, Holder: serverFilters, pageSize: 2, before: fault.before}, ignore))
				err := act(t.Context())
				if isLast = fault.failed == ""; errors.Is(err, errCut) == isLast {
					t.Errorf("%s, request %d (%s): got %v", name, n, fault.failed, err)
				}
			})
		}
	}
}

func TestFailedChangeSaysWhetherTheRecordWasChanged(t *testing.T) {
	t.Parallel()
	for n, want := range map[int]string{1: "connection cut", 2: "the record was changed, but"} {
		synctest.Test(t, func(t *testing.T) {
			s := newSaga(t).later(timeOut)
			fault := &failingRequest{n: n}
			tools := admin.New(&staged{fullStore: s.store, before: func(ctx context.Context, params any) error {
				if _, ok := params.(driver.ResolveParams); ok {
					return fault.before(ctx, params)
				}
				return nil
			}}, ignore)
			wantRefusal(t, tools.Resolve(t.Context(), s.record(), admin.FoundFailure("obsolete"), why), errCut, want)
		})
	}
}
