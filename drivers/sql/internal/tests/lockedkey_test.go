package tests_test

import (
	"context"
	"errors"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// Many keys are claimed at the same time, and another transaction has locked one of them.
func TestLockedKeyDoesNotDelayOtherKeys(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"postgres", "postgres/pgx", "mysql", "mariadb"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			const callers, patience = 64, 10 * time.Second
			b := servers[name].open(t)
			b.db.SetMaxOpenConns(callers)
			b.db.SetMaxIdleConns(callers)
			op := stores.Operation(t, "payments", b.Store, idem.AtMostOnce)
			run := func(ctx context.Context, key string) error {
				return idem.Do(ctx, key, func(context.Context) error { return nil }, idem.On(op))
			}
			crowd := func(f func(i int)) {
				var all sync.WaitGroup
				for i := range callers {
					all.Go(func() { f(i) })
				}
				all.Wait()
			}
			crowd(func(i int) { testenv.Must(t, run(t.Context(), "connects "+strconv.Itoa(i))) })

			locked, release, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
			other := servers[name].openTable(t, b.path, b.table)
			go func() {
				defer close(done)
				_, _ = other.transact(t.Context(), claimOf("7"), func(context.Context) error {
					close(locked)
					<-release
					return errors.New("rolled back")
				})
			}()
			<-locked
			var others sync.WaitGroup
			others.Add(callers - 1)
			go func() { others.Wait(); close(release) }()
			crowd(func(i int) {
				if i != 7 {
					defer others.Done()
				}
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				defer cancel()
				if err := run(ctx, strconv.Itoa(i)); err != nil && i != 7 {
					t.Errorf("key %d: %v", i, err)
				}
			})
			<-done
		})
	}
}
