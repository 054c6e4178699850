package benchmarks_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// debits has payments that wait for their bank, and a Resume that's running.
type debits struct {
	*distantStore

	op      *idem.Operation
	pay     func(context.Context, string) (string, error)
	woken   atomic.Int64
	cleared sync.Map // the keys that the bank has paid
	saves   sync.WaitGroup
}

func openDebits(b *testing.B, server testenv.Name, waiting int) *debits {
	b.Helper()
	d := &debits{distantStore: openDistantStore(b, server)}
	// The long lease keeps idem from asking about the debits while the benchmark is still storing them.
	d.op = stores.Operation(b, "payments", d.store, idem.AtLeastOnce,
		idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour), idem.WithLeaseTTL(time.Hour))
	var err error
	d.pay, err = idem.Wrap(d.op, "charge", idem.KeyOf(strings.Clone), d.charge, idem.UntilDone(), idem.WithConcurrentResumes(100))
	testenv.Must(b, err)

	var calls errgroup.Group
	calls.SetLimit(512) // enough to fill the store's batches
	for n := range int64(waiting) {
		calls.Go(func() error {
			if _, err := d.pay(b.Context(), debitKey(n+1)); !errors.Is(err, idem.ErrPending) {
				return fmt.Errorf("want a waiting payment: %w", err)
			}
			return nil
		})
	}
	testenv.Must(b, calls.Wait())
	d.analyze()
	testenv.Must(b, d.op.ResumeOnce(b.Context()))
	d.analyze()

	var loop sync.WaitGroup
	loop.Go(func() { _ = d.op.Resume(b.Context()) })
	b.Cleanup(loop.Wait)
	return d
}

func debitKey(n int64) string { return "debit-" + strconv.FormatInt(n, 10) }

func (d *debits) charge(ctx context.Context, order string) (string, error) {
	isDebit := strings.HasPrefix(order, "debit-")
	ask := func(_ context.Context, key string) (string, error) {
		if _, isCleared := d.cleared.Load(order); isDebit && !isCleared {
			return "", &idem.Waiting{ID: "pi_" + key}
		}
		return "pi_" + key, nil
	}
	bank := idem.Provider{KeyPurpose: "bank", Deduplicates: true, SearchLag: time.Hour}
	receipt, err := idem.StepWithLookup(ctx, "charge", bank, ask, func(ctx context.Context, key string) (string, bool, error) {
		receipt, err := ask(ctx, key)
		return receipt, true, err
	})
	if err != nil {
		return "", err
	}
	return idem.Step(ctx, "save", func(context.Context) (string, error) {
		if isDebit {
			d.saves.Done()
		}
		return receipt, nil
	})
}

func (d *debits) newPayment(ctx context.Context) error { return testenv.ErrorOf(d.pay(ctx, newUUID())) }

// wake delivers the webhooks of n more debits, and waits until they're saved.
func (d *debits) wake(b *testing.B, n int) {
	b.Helper()
	d.saves.Add(n)
	repeat(b, n, func(ctx context.Context) error {
		order := debitKey(d.woken.Add(1))
		d.cleared.Store(order, true)
		return d.op.Wake(ctx, "charge", order)
	})
	d.saves.Wait()
}

// BenchmarkWaitingPayments times what a service and its operator do while many debits wait. "live" compares new payments
// with those on a store where nothing waits; see compareTurns for its metrics. "wakes" compares the time from a burst
// of webhooks until its debits are saved with that of as many new payments. The others compare the console and the idem
// command with one query for the same records. See compareTasks for their metrics.
func BenchmarkWaitingPayments(b *testing.B) {
	program := buildCommand(b)
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		for _, waiting := range []int{400, 100_000} {
			b.Run("waiting="+strconv.Itoa(waiting), func(b *testing.B) {
				d := openDebits(b, server, waiting)
				b.Run("live", func(b *testing.B) { compareTurns(b, 16, d.newPayment, openDebits(b, server, 0).newPayment) })
				d.compareTools(b, program)
				b.Run("wakes", func(b *testing.B) {
					burst := min(waiting/4, 2000)
					compareTasks(b, 3, unprepared(func() { d.wake(b, burst) }), unprepared(func() { repeat(b, burst, d.newPayment) }))
				})
			})
		}
	})
}

func (d *debits) compareTools(b *testing.B, program string) {
	b.Helper()
	handler, err := console.New(d.store)
	testenv.Must(b, err)
	page := func(path string) func() string {
		return func() string {
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, httptest.NewRequestWithContext(b.Context(), http.MethodGet, path, nil))
			return w.Body.String()
		}
	}
	command := func(args ...string) func() string {
		return func() string {
			out, _ := exec.CommandContext(b.Context(), program, append(args, "--store", d.url)...).CombinedOutput()
			return string(out)
		}
	}

	const one, all, firstPage = "id = 'debit-77'", "purge_at < 0", "purge_at < 0 LIMIT 100"
	for _, c := range []struct {
		name            string
		run             func() string
		want, condition string
	}{
		{"console-search", page("/records?key=debit-77"), "debit-77", one},
		{"console-list", page("/records?status=waiting"), "debit-", firstPage},
		{"console-overview", page("/"), "waiting", all},
		{"show", command("show", "debit-77"), "waiting", one},
		{"list", command("list", "--status", "waiting"), "debit-", firstPage},
		// Without --yes, this stops once it has described the calls.
		{"retry-preview", command("retry", "--operation", "payments", "--function", "charge", "--why", "to see them"), "--yes", all},
	} {
		b.Run(c.name, func(b *testing.B) {
			compareTasks(b, 3, unprepared(func() {
				if out := c.run(); !strings.Contains(out, c.want) {
					b.Fatalf("want %q in\n%s", c.want, out)
				}
			}), d.selectWhere(b, c.condition))
		})
	}
}
