package parallel_test

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/examples/parallel"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/forgetful"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var invoices = []parallel.Invoice{{ID: "rent", Cents: 900}, {ID: "closed account", Cents: 500}, {ID: "power", Cents: 100}}

var declinedID = invoices[1].ID

// wrap sets up PayAll as the guide does, and returns a function whose key is fixed.
func wrap(store driver.Driver, bank parallel.Bank) (*idem.Operation, func(context.Context, []parallel.Invoice) ([]string, error), error) {
	op, err := idem.New("payouts", store, idem.AtLeastOnce,
		idem.WithRetention(30*24*time.Hour), idem.WithRerunWindow(23*time.Hour),
		idem.ReplayableSentinel("declined", parallel.ErrDeclined), idem.WithLogger(slog.New(slog.DiscardHandler)))
	if err != nil {
		return nil, nil, err
	}

	key := idem.KeyOf(func([]parallel.Invoice) string { return "march" })
	payAll, err := idem.Wrap(op, "pay all", key, func(ctx context.Context, invoices []parallel.Invoice) ([]string, error) {
		return parallel.PayAll(ctx, bank, invoices)
	}, idem.UntilDone(), idem.WithInputFingerprint())
	return op, payAll, err
}

func TestEachInvoiceIsPaidOrReleasedOnceAfterEveryFault(t *testing.T) {
	t.Parallel()
	idemtest.Explore(t, func(p *idemtest.Process) idemtest.Call {
		payments := map[string]*idemtest.Effect{
			"rent":  p.Effect("pay rent", idemtest.KeyedFor(24*time.Hour)),
			"power": p.Effect("pay power", idemtest.KeyedFor(24*time.Hour)),
		}
		release := p.Effect("release", idemtest.KeyedFor(24*time.Hour)) // fails the test if it happens for a second invoice

		var invoiceOfKey sync.Map // an effect sees only its own keys, so it can't notice that two invoices share one

		op, payAll, err := wrap(p.Store(), parallel.Bank{
			Pay: func(ctx context.Context, key string, invoice parallel.Invoice) (string, error) {
				if first, _ := invoiceOfKey.LoadOrStore(key, invoice.ID); first != invoice.ID {
					return "", fmt.Errorf("the key for %s was already used for %s", invoice.ID, first)
				}
				if invoice.ID == declinedID {
					return "", parallel.ErrDeclined
				}
				return payments[invoice.ID].Do(ctx, key)
			},
			Release: func(ctx context.Context, key string, _ parallel.Invoice) (string, error) { return release.Do(ctx, key) },
			Find: func(_ context.Context, key string) (string, bool, error) {
				id := cmp.Or(payments["rent"].Find(key), payments["power"].Find(key), release.Find(key))
				return id, id != "", nil
			},
		})
		p.Must(err)
		p.Resume(op)
		return idemtest.Func(func(ctx context.Context) ([]string, error) { return payAll(ctx, invoices) })
	}, idemtest.WithLateRetry(72*time.Hour), idemtest.WithEarlierVersions("testdata/payall"))
}

// slowBank declines one invoice immediately, and takes a second to respond for the others. It loses
// its first response for the rent.
type slowBank struct {
	mu       sync.Mutex
	requests []string
}

func (b *slowBank) record(request string) (first bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	first = !slices.Contains(b.requests, request)
	b.requests = append(b.requests, request)
	return first
}

func (b *slowBank) pay(ctx context.Context, _ string, invoice parallel.Invoice) (string, error) {
	if invoice.ID == declinedID {
		return "", fmt.Errorf("%s: %w", invoice.ID, parallel.ErrDeclined)
	}
	first := b.record("pay " + invoice.ID)
	select {
	case <-ctx.Done():
		return "", context.Cause(ctx) // as net/http does
	case <-time.After(time.Second):
	}
	if first && invoice.ID == "rent" {
		return "", context.DeadlineExceeded
	}
	return "paid", nil
}

func (b *slowBank) release(_ context.Context, _ string, invoice parallel.Invoice) (string, error) {
	b.record("release " + invoice.ID)
	return "released", nil
}

func searchIsDown(context.Context, string) (string, bool, error) {
	return "", false, errors.New("the search is down")
}

func TestDeclineNeitherCancelsNorHidesAnotherPayment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		bank := new(slowBank)
		_, payAll, err := wrap(stores.Memory(t), parallel.Bank{Pay: bank.pay, Release: bank.release, Find: searchIsDown})
		testenv.Must(t, err)

		if _, err := payAll(t.Context(), invoices); !errors.Is(err, idem.ErrPending) || strings.Contains(err.Error(), parallel.ErrDeclined.Error()) {
			t.Errorf("the first call returned %v, want ErrPending without the decline", err)
		}
		declined, err := payAll(t.Context(), invoices)
		if want := []string{declinedID}; err != nil || !slices.Equal(declined, want) {
			t.Errorf("the retry returned %q, %v; want %q", declined, err, want)
		}

		slices.Sort(bank.requests)
		if want := []string{"pay power", "pay rent", "pay rent", "release " + declinedID}; !slices.Equal(bank.requests, want) {
			t.Errorf("the bank received %q, want %q", bank.requests, want)
		}
	})
}

func TestGuideShowsTheTestedOptions(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../docs/how-to/build-a-saga.md")
	testenv.Must(t, err)
	if options := "idem.WithRetention(30*24*time.Hour), idem.WithRerunWindow(23*time.Hour),"; !strings.Contains(string(guide), options) {
		t.Errorf("the guide's operation doesn't have the tested options: %s", options)
	}
}

func TestChangedInvoiceNeverReceivesAnEarlierPayment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		provider := new(forgetful.Provider)
		pay := func(_ context.Context, key string, _ parallel.Invoice) (string, error) { return provider.Charge(key) }
		_, payAll, err := wrap(stores.Memory(t), parallel.Bank{Pay: pay, Find: provider.Find})
		testenv.Must(t, err)

		for _, request := range []struct {
			cents int64
			want  error
		}{{900, idem.ErrPending}, {1900, idem.ErrMismatch}, {900, nil}} {
			if _, err := payAll(t.Context(), []parallel.Invoice{{ID: "rent", Cents: request.cents}}); !errors.Is(err, request.want) {
				t.Errorf("for %d cents, got %v, want %v", request.cents, err, request.want)
			}
			time.Sleep(time.Hour) // longer than a fingerprint alone reserves the key
		}
		provider.WantCharges(t, 1)
	})
}
