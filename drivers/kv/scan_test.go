package idemkv

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

// interruptedBackend imitates a client that ends a listing without an error when its context is
// done.
type interruptedBackend struct {
	kvmem.Backend

	interrupt context.CancelFunc // nil to let scans finish
}

func (b *interruptedBackend) Scan(ctx context.Context, folder, after string, limit int) ([]string, error) {
	if b.interrupt == nil {
		return b.Backend.Scan(ctx, folder, after, limit)
	}
	b.interrupt()
	<-ctx.Done()
	return nil, nil
}

func TestScanThatItsContextCutOffIsNotTakenAsComplete(t *testing.T) {
	t.Parallel()
	backend := new(interruptedBackend)
	payouts, err := idem.New("payouts", withoutSweeps(newStore(t, backend)), idem.AtMostOnce)
	testenv.Must(t, err)
	timeout := errors.New("the provider timed out")
	if err := idem.Do(t.Context(), "po-1", func(context.Context) error { return timeout }, idem.On(payouts)); !errors.Is(err, timeout) {
		t.Fatalf("got %v, want the function's error", err)
	}
	countUnknown := func(ctx context.Context) (count int, _ error) {
		for _, err := range payouts.Unknown(ctx) {
			if err != nil {
				return count, err
			}
			count++
		}
		return count, nil
	}
	if count, err := countUnknown(t.Context()); count != 1 || err != nil {
		t.Fatalf("a complete scan found %d unknown outcomes and returned %v, want 1 and no error", count, err)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	backend.interrupt = cancel
	if count, err := countUnknown(ctx); !errors.Is(err, context.Canceled) {
		t.Errorf("an interrupted scan found %d unknown outcomes and returned %v, want the context's error", count, err)
	}
}
