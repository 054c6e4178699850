package main

import (
	"context"
	"sync"

	"github.com/jackc/pgx/v5/pgxpool"
)

// balances is an in-process cache. A crash between a commit and forget can't leave it stale,
// because the crash also empties it. A cache shared between processes would need expiring entries.
type balances struct {
	pool *pgxpool.Pool

	mu      sync.Mutex
	cents   map[string]int64
	version int // counts the calls of forget
}

func newBalances(pool *pgxpool.Pool) *balances {
	return &balances{pool: pool, cents: make(map[string]int64)}
}

func (b *balances) get(ctx context.Context, owner string) (int64, error) {
	b.mu.Lock()
	cents, cached := b.cents[owner]
	version := b.version
	b.mu.Unlock()
	if cached {
		return cents, nil
	}

	if err := b.pool.QueryRow(ctx, "SELECT cents FROM accounts WHERE owner = $1", owner).Scan(&cents); err != nil {
		return 0, err
	}

	b.mu.Lock()
	defer b.mu.Unlock()
	if b.version == version { // otherwise the balance may have changed while it was read
		b.cents[owner] = cents
	}
	return cents, nil
}

func (b *balances) forget(_ context.Context, owner string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	delete(b.cents, owner)
	b.version++
}
