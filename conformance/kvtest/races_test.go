package kvtest

import (
	"context"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

// conflicting is a store that refuses a write while another one to the same key is in progress,
// even if that one fails in the end. Its methods return false then, as racePuts tells them to.
type conflicting struct {
	kvmem.Backend

	busyKeys sync.Map
}

func (c *conflicting) unlessBusy(key string, write func()) {
	if _, busy := c.busyKeys.LoadOrStore(key, true); busy {
		return
	}
	defer c.busyKeys.Delete(key)
	time.Sleep(time.Second)
	write()
}

func (c *conflicting) Put(ctx context.Context, key string, value []byte, revision string) (newRevision string, written bool, err error) {
	c.unlessBusy(key, func() { newRevision, written, err = c.Backend.Put(ctx, key, value, revision) })
	return newRevision, written, err
}

func (c *conflicting) Delete(ctx context.Context, key, revision string) (deleted bool, err error) {
	time.Sleep(time.Millisecond) // so that a concurrent Put comes first
	c.unlessBusy(key, func() { deleted, err = c.Backend.Delete(ctx, key, revision) })
	return deleted, err
}

func TestDeleteMayLoseAConflictWithAPutThatFails(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		open := func(testing.TB) idemkv.Backend { return new(conflicting) }
		if err := deleteSparesNextValue(newBackendUnderTest(t, Config{Open: open})); err != nil {
			t.Error(err)
		}
	})
}
