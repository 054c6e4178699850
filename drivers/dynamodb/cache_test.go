package idemdynamodb

import (
	"strconv"
	"testing"

	"github.com/idem-go/idem/driver"
)

func TestCacheKeepsTheLatestItemWithinItsSize(t *testing.T) {
	t.Parallel()
	var cache itemCache
	it := item{revision: "revision", State: driver.StateClaimed, Payload: make([]byte, maxPayloadSize)}
	fitting := maxCacheSize / cachedSize(&it)

	for i := range 4 * fitting {
		it.key.ID = strconv.Itoa(i / 2)
		cache.observe(it)
	}
	if len(cache.items) != fitting || cache.get(it.key) == nil {
		t.Errorf("the cache has %d items, want %d including the latest", len(cache.items), fitting)
	}

	it.State = driver.StateCompleted
	cache.observe(it)
	if cache.get(it.key) != nil {
		t.Error("the cache has a completed item, want none")
	}
}
