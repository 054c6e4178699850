package idemgoredis_test

import (
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/idem-go/idem/internal/engine/request"
	"github.com/idem-go/idem/internal/testenv"
)

// An outcome keeps its lease through timeouts, but not through other failures.
func TestWaitingTooLongForThePoolIsATimeout(t *testing.T) {
	t.Parallel()
	options := standalone(t)
	options.PoolSize, options.PoolTimeout = 1, time.Millisecond
	client := dial(t, options)
	store := open(t, client)

	testenv.Must(t, client.Watch(t.Context(), func(*redis.Tx) error { // holds the only connection
		if _, err := store.Claim(t.Context(), claimOf("order-7")); !request.TimedOut(err) {
			t.Errorf("got %v, want a timeout", err)
		}
		return nil
	}, newPrefix()))
}

func TestClosedPoolIsNotATimeout(t *testing.T) {
	t.Parallel()
	client := redis.NewUniversalClient(standalone(t))
	store := open(t, client)
	testenv.Must(t, client.Close())
	if _, err := store.Claim(t.Context(), claimOf("order-7")); err == nil || request.TimedOut(err) {
		t.Errorf("got %v, want another error than a timeout", err)
	}
}
