package main

import (
	"context"
	"sync"

	"github.com/jackc/pgx/v5/pgxpool"
)

// balances is a cache in the process. A crash between a commit and forget leaves nothing stale, because it also empties
// the cache. A cache that processes share needs entries that expire.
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
