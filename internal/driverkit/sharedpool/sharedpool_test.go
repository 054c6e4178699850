package sharedpool_test

import (
	"context"
	"errors"
	"testing"

	"github.com/idem-go/idem/internal/driverkit/sharedpool"
	"github.com/idem-go/idem/internal/testenv"
)

type pool struct{ isClosed bool }

func acquire(ctx context.Context, t *testing.T, address string) (*pool, func() error) {
	t.Helper()
	p, release, err := sharedpool.Acquire(ctx, address, func() (*pool, func() error, error) {
		p := new(pool)
		return p, func() error { p.isClosed = true; return nil }, nil
	})
	testenv.Must(t, err)
	return p, release
}

func TestPoolIsSharedOnlyWithinASetAndAnAddress(t *testing.T) {
	t.Parallel()
	ctx := new(sharedpool.Set).Into(t.Context())
	first, _ := acquire(ctx, t, "shop")
	same, _ := acquire(ctx, t, "shop")
	elsewhere, _ := acquire(ctx, t, "bank")
	outside, _ := acquire(t.Context(), t, "shop")
	if same != first || elsewhere == first || outside == first {
		t.Errorf("got %p, %p, and %p; want only the first to be %p", same, elsewhere, outside, first)
	}
}

func TestPoolIsClosedWithItsLastUser(t *testing.T) {
	t.Parallel()
	ctx := new(sharedpool.Set).Into(t.Context())
	p, releaseFirst := acquire(ctx, t, "shop")
	_, releaseSecond := acquire(ctx, t, "shop")

	testenv.Must(t, errors.Join(releaseFirst(), releaseFirst()))
	if p.isClosed {
		t.Error("the pool was closed while a store used it")
	}
	testenv.Must(t, releaseSecond())
	if next, _ := acquire(ctx, t, "shop"); !p.isClosed || next.isClosed {
		t.Errorf("got closed=%t for the released pool and %t for the next, want true and false", p.isClosed, next.isClosed)
	}
}

func TestFailureToOpenLeavesNothingToShare(t *testing.T) {
	t.Parallel()
	ctx := new(sharedpool.Set).Into(t.Context())
	_, _, err := sharedpool.Acquire(ctx, "shop", func() (*pool, func() error, error) { return nil, nil, errors.ErrUnsupported })
	if p, _ := acquire(ctx, t, "shop"); p == nil || !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("got %v and then %v, want the error and then a pool", err, p)
	}
}
