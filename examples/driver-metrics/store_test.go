package metered

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

func open(t testing.TB, observe func(string, time.Duration, error)) *Store {
	t.Helper()
	memory, err := idemmemory.New()
	if err != nil {
		t.Fatal(err)
	}
	return &Store{Driver: memory, Observe: observe}
}

func TestWrapperKeepsEveryRule(t *testing.T) {
	t.Parallel()
	conformance.Run(t, conformance.Harness{
		Open: func(t testing.TB) driver.Driver {
			t.Helper()
			return open(t, func(string, time.Duration, error) {})
		},
		Bubble: true,
	})
}

func TestWrapperIsCompleteAndSeesAPayment(t *testing.T) {
	t.Parallel()
	var requests []string
	store := open(t, func(request string, _ time.Duration, _ error) { requests = append(requests, request) })
	payments, err := idem.New("payments", store, idem.AtLeastOnce)
	if err != nil {
		t.Fatal(err)
	}
	charge := func(context.Context, string) (string, error) { return "ch_1", nil }
	pay, err := idem.Wrap(payments, "charge", idem.KeyOf(strings.Clone), charge, idem.UntilDone(), idem.WithoutFingerprint())
	if err != nil {
		t.Fatal(err) // UntilDone refuses a driver that isn't complete
	}

	if _, err := pay(t.Context(), "order-7"); err != nil {
		t.Fatal(err)
	}
	if want := []string{"claim", "complete"}; !slices.Equal(requests, want) {
		t.Errorf("got the requests %q, want %q", requests, want)
	}
}
