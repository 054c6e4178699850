package explore_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/failing"
	"github.com/idem-go/idem/internal/testenv/leaks"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemqueue"
)

func TestMain(m *testing.M) {
	slog.SetDefault(slog.New(slog.DiscardHandler))
	testenv.UseMemory()
	// GORM never stops the goroutine that cleans its statement cache.
	leaks.VerifyTestMain(m, goleak.IgnoreTopFunction("gorm.io/gorm/internal/lru.NewLRU[...].func1"))
}

var errDeclined = idem.Permanent(errors.New("declined"))

// entryPoint is a way to call a payment.
type entryPoint struct {
	name string
	call func(p *idemtest.Process, payments *idem.Operation, pay func(context.Context) error) idemtest.Call
}

var entryPoints = []entryPoint{
	{"HTTP", func(p *idemtest.Process, payments *idem.Operation, pay func(context.Context) error) idemtest.Call {
		protect, err := idemhttp.New(payments, idemhttp.WithoutPrincipal())
		p.Must(err)
		r := httptest.NewRequest(http.MethodPost, "/payments", http.NoBody)
		r.Header.Set("Idempotency-Key", "k-1")
		return idemtest.HTTP(protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if err := pay(r.Context()); errors.Is(err, errDeclined) {
				w.WriteHeader(http.StatusPaymentRequired)
			} else if err != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		})), r)
	}},
	{"Func", func(_ *idemtest.Process, payments *idem.Operation, pay func(context.Context) error) idemtest.Call {
		return idemtest.Func(func(ctx context.Context) (string, error) {
			return idem.Execute(ctx, "k-1", func(ctx context.Context) (string, error) { return "paid", pay(ctx) }, idem.On(payments))
		})
	}},
	{"Message", func(p *idemtest.Process, payments *idem.Operation, pay func(context.Context) error) idemtest.Call {
		handle, err := idemqueue.Handler(payments, "pay", idem.KeyOf(strings.ToLower), func(ctx context.Context, _ string) error {
			return pay(ctx)
		}, idem.WithUniqueKeys())
		p.Must(err)
		return idemtest.Message(handle, "k-1")
	}},
}

// stack is one cell of the matrix.
type stack struct {
	library library
	server  server
	entry   entryPoint
}

// eachStack tests each library on one server and entry point, and under `make test-all`, on all of
// them.
func eachStack(t *testing.T, test func(*testing.T, stack)) {
	t.Helper()
	for i, l := range libraries {
		for j, s := range l.servers {
			for k, e := range entryPoints {
				if isSample := j == 0 && k == i%len(entryPoints); !isSample && !testenv.All() {
					continue
				}
				t.Run(l.name+" on "+s.String()+" through "+e.name, func(t *testing.T) {
					t.Parallel()
					testenv.Backend(t, s.name)
					test(t, stack{l, s, e})
				})
			}
		}
	}
}

func (s stack) explore(t *testing.T, pay func(context.Context, beginFunc) error) {
	t.Helper()
	d := s.server.newDatabase(t)
	store, setUp := s.library.open(t, d)
	emptyTables := idemtest.WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		d.reset(tb)
		return store
	})
	paidOnce := idemtest.WithCheck(func(idemtest.End) error { return d.checkPaidOnce() })

	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		payments, err := idem.New("payments", p.Store(), idem.AtLeastOnce, idem.WithOwnTransaction())
		p.Must(err)
		begin := setUp(p)
		return s.entry.call(p, payments, func(ctx context.Context) error { return pay(ctx, begin) })
	}, emptyTables, paidOnce)
}

// run makes the steps that choose returns in a new transaction, and stops at the first error.
func (begin beginFunc) run(ctx context.Context, choose func(transaction) []func() error) error {
	tx, err := begin(ctx)
	if err != nil {
		return err
	}
	for _, step := range choose(tx) {
		if err := step(); err != nil {
			_ = tx.rollback()
			return err
		}
	}
	return nil
}

func steps(all ...func() error) []func() error { return all }

// replacingError returns a step that fails with replacement, which may be nil, if step fails.
func replacingError(step func() error, replacement error) func() error {
	return func() error {
		if step() != nil {
			return replacement
		}
		return nil
	}
}

func TestCorrectHandlerPasses(t *testing.T) {
	t.Parallel()
	eachStack(t, func(t *testing.T, s stack) {
		t.Helper()
		s.explore(t, func(ctx context.Context, begin beginFunc) error {
			return begin.run(ctx, func(tx transaction) []func() error { return steps(tx.enlist, tx.debit, tx.credit, tx.commit) })
		})
	})
}

// wantFinding checks that a subtest rejects pay on each stack.
func wantFinding(t *testing.T, subtest, finding string, pay func(context.Context, beginFunc) error) {
	t.Helper()
	eachStack(t, func(t *testing.T, s stack) {
		t.Helper()
		report := failing.Run(t, subtest, func(t *testing.T) {
			t.Helper()
			s.explore(t, pay)
		})
		failing.WantInOrder(t, report, subtest, finding, "process 1  Enlist")
	})
}

func TestIgnoredCommitIsFound(t *testing.T) {
	t.Parallel()
	wantFinding(t, "outage_before_COMMIT", "no enlisted transaction committed", func(ctx context.Context, begin beginFunc) error {
		return begin.run(ctx, func(tx transaction) []func() error {
			return steps(tx.enlist, tx.debit, tx.credit, replacingError(tx.commit, nil))
		})
	})
}

func TestDeclineAfterALostCommitIsFound(t *testing.T) {
	t.Parallel()
	wantFinding(t, "lost_reply_to_COMMIT", "failed, but its transaction committed", func(ctx context.Context, begin beginFunc) error {
		return begin.run(ctx, func(tx transaction) []func() error {
			return steps(tx.enlist, tx.debit, tx.credit, replacingError(tx.commit, errDeclined))
		})
	})
}

func TestWriteAfterTheCommitIsFound(t *testing.T) {
	t.Parallel()
	wantFinding(t, "crash_before_INSERT_wallets", "INSERT wallets was committed 0 times", func(ctx context.Context, begin beginFunc) error {
		if err := begin.run(ctx, func(tx transaction) []func() error { return steps(tx.enlist, tx.debit, tx.commit) }); err != nil {
			return err
		}
		return begin.run(ctx, func(tx transaction) []func() error { return steps(tx.credit, tx.commit) })
	})
}

func TestTransactionThatIsLeftOpenIsFound(t *testing.T) {
	t.Parallel()
	wantFinding(t, "outage_before_UPDATE_wallets", "without ending its enlisted transaction", func(ctx context.Context, begin beginFunc) error {
		tx, err := begin(context.WithoutCancel(ctx))
		if err != nil {
			return err
		}
		if err := errors.Join(tx.enlist(), tx.debit(), tx.credit()); err != nil {
			return err
		}
		return tx.commit()
	})
}
