package tests_test

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"sync"
	"testing"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// warningRecorder keeps what its operations log, and the notices that they send to their observer.
type warningRecorder struct {
	t   *testing.T
	log testenv.Log

	mu      sync.Mutex
	notices []idem.NoticeKind
}

func (r *warningRecorder) operation(store *idemsql.Store, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	r.t.Helper()
	observer := idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.notices = append(r.notices, n.Kind)
	}}
	return stores.Operation(r.t, "payments", store, g, append(opts, idem.WithLogger(r.log.Logger()), idem.WithObserver(observer))...)
}

var (
	warningPattern = regexp.MustCompile(`level=WARN msg="idem: (.*?)" operation=payments key=(\S+) fence=(\d)\d* error=".+"`)
	errMailDown    = errors.New("the mail server is down")
)

// warnings describes each line of the log. A fence differs between runs, so it only says whether
// there's one.
func (r *warningRecorder) warnings() (described []string) {
	for _, line := range r.log.Lines("level=WARN") {
		match := warningPattern.FindStringSubmatch(line)
		switch {
		case match == nil:
			described = append(described, line)
		case match[3] == "0":
			described = append(described, match[1]+" for "+match[2])
		default:
			described = append(described, match[1]+" for "+match[2]+", with a fence")
		}
	}
	return described
}

func writeInTransaction(ctx context.Context) error {
	tx, _ := idemsql.Tx(ctx)
	return testenv.ErrorOf(tx.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS entries (cents integer)"))
}

func commitAndFail(store *idemsql.Store) func(context.Context) error {
	return func(ctx context.Context) error {
		tx := store.DB().MustBegin()
		return errors.Join(testenv.ErrorOf(store.Enlist(ctx, tx)), tx.Commit(), errMailDown)
	}
}

func TestWarningsThatACorrectProgramCanCauseAreOnlyLogged(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		backend      testenv.Name
		run          func(context.Context, *warningRecorder, *idemsql.Store)
		wantWarnings []string
		wantNotices  []idem.NoticeKind
	}{
		"an empty transaction": {
			backend: testenv.Postgres,
			run: func(ctx context.Context, r *warningRecorder, store *idemsql.Store) {
				_ = idem.Do(ctx, "order-7", func(ctx context.Context) error {
					idemsql.Tx(ctx)
					return nil
				}, idem.On(r.operation(store, idem.ExactlyOnce)))
			},
			wantWarnings: []string{"empty transaction for order-7"},
		},
		"a nested call on another pool": {
			backend: testenv.SQLite,
			run: func(ctx context.Context, r *warningRecorder, store *idemsql.Store) {
				other, _ := allstores.SQL(r.t, testenv.SQLite)
				ledger := r.operation(other.(*idemsql.Store), idem.ExactlyOnce)
				_ = idem.Do(ctx, "order-7", func(ctx context.Context) error {
					return errors.Join(writeInTransaction(ctx), idem.Do(ctx, "debit-7", writeInTransaction, idem.On(ledger)))
				}, idem.On(r.operation(store, idem.ExactlyOnce)))
			},
			wantWarnings: []string{"separate transaction for debit-7"},
		},
		"a retry after an enlisted commit": {
			backend: testenv.SQLite,
			run: func(ctx context.Context, r *warningRecorder, store *idemsql.Store) {
				op := r.operation(store, idem.AtLeastOnce, idem.WithOwnTransaction())
				for range 3 {
					_ = idem.Do(ctx, "order-7", commitAndFail(store), idem.On(op))
				}
			},
			wantWarnings: []string{"committed without a result for order-7, with a fence"},
		},
		"an ExactlyOnce retry after an enlisted commit": {
			backend: testenv.SQLite,
			run: func(ctx context.Context, r *warningRecorder, store *idemsql.Store) {
				_ = idem.Do(ctx, "order-7", commitAndFail(store), idem.On(r.operation(store, idem.AtLeastOnce, idem.WithOwnTransaction())))
				_ = idem.Do(ctx, "order-7", writeInTransaction, idem.On(r.operation(store, idem.ExactlyOnce)))
			},
			wantWarnings: []string{"committed without a result for order-7, with a fence"},
		},
		"a forgotten Enlist, which is a mistake": {
			backend: testenv.SQLite,
			run: func(ctx context.Context, r *warningRecorder, store *idemsql.Store) {
				op := r.operation(store, idem.AtLeastOnce, idem.WithOwnTransaction())
				_ = idem.Do(ctx, "order-7", func(context.Context) error { return nil }, idem.On(op))
			},
			wantWarnings: []string{"misused transaction for order-7, with a fence"},
			wantNotices:  []idem.NoticeKind{idem.NoticeTransaction},
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := &warningRecorder{t: t}
			store, _ := allstores.SQL(t, c.backend)
			c.run(t.Context(), r, store.(*idemsql.Store))
			if got := r.warnings(); !slices.Equal(got, c.wantWarnings) || !slices.Equal(r.notices, c.wantNotices) {
				t.Errorf("got the warnings %q and the notices %v, want %q and %v", got, r.notices, c.wantWarnings, c.wantNotices)
			}
		})
	}
}
