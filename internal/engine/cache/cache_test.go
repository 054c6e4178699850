package cache_test

import (
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/engine/cache"
)

func TestEntryExpiresAtItsTime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := cache.New[string, int](10)
		c.Put("a", 1, time.Now().Add(time.Minute), 0)
		time.Sleep(time.Minute - time.Nanosecond)
		if v, ok := c.Get("a"); !ok || v != 1 {
			t.Fatal(v, ok)
		}
		time.Sleep(time.Nanosecond)
		if v, ok := c.Get("a"); ok {
			t.Fatal(v)
		}
	})
}

func TestFullCacheKeepsEntriesThatAreRead(t *testing.T) {
	t.Parallel()
	c, later := cache.New[int, int](100), time.Now().Add(time.Hour)
	for i := range 10_000 {
		c.Put(i, i, later, 0)
		if v, ok := c.Get(0); !ok || v != 0 {
			t.Fatalf("the entry that is always read was replaced by entry %d", i)
		}
		if c.Len() > 100 {
			t.Fatal(c.Len(), "entries")
		}
	}
}

func TestExpiredEntriesAreReplacedFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := cache.New[int, int](4)
		for i := range 4 {
			until := time.Now().Add(time.Hour)
			if i == 2 {
				until = time.Now().Add(time.Second)
			}
			c.Put(i, i, until, 0)
			c.Get(i)
		}
		time.Sleep(time.Minute)
		c.Put(9, 9, time.Now().Add(time.Hour), 0)
		for _, i := range []int{0, 1, 3, 9} {
			if _, ok := c.Get(i); !ok {
				t.Error(i, "was replaced before the expired entry")
			}
		}
	})
}

func TestPlaceOfADeletedEntryIsUsedAgain(t *testing.T) {
	t.Parallel()
	c, later := cache.New[int, int](2), time.Now().Add(time.Hour)
	c.Put(1, 1, later, 0)
	c.Put(2, 2, later, 0)
	c.Delete(1)
	c.Delete(7)
	if _, ok := c.Get(1); ok || c.Len() != 1 || c.Version() != 2 {
		t.Fatal("the entry was not deleted")
	}
	c.Put(2, 20, later, 2)
	c.Put(3, 3, later, 2)
	if v, _ := c.Get(2); v != 20 || c.Len() != 2 {
		t.Fatal(v, c.Len())
	}
}

func TestPutRefusesAValueThatWasReadBeforeADeletion(t *testing.T) {
	t.Parallel()
	for name, drop := range map[string]func(c *cache.Cache[int, int]){
		"this key":    func(c *cache.Cache[int, int]) { c.Delete(1) },
		"another key": func(c *cache.Cache[int, int]) { c.Delete(2) },
	} {
		c, later := cache.New[int, int](2), time.Now().Add(time.Hour)
		before := c.Version()
		drop(c)
		c.Put(1, 1, later, before)
		if _, ok := c.Get(1); ok {
			t.Error("after deleting", name, "the older value is accepted")
		}
		c.Put(1, 1, later, c.Version())
		if _, ok := c.Get(1); !ok {
			t.Error("after deleting", name, "a new value is refused")
		}
	}
}

func TestCacheCanBeUsedConcurrently(t *testing.T) {
	t.Parallel()
	c := cache.New[int, int](50)
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for range 5000 {
				k := rand.N(100)
				switch rand.N(3) {
				case 0:
					c.Put(k, k, time.Now().Add(time.Hour), c.Version())
				case 1:
					c.Delete(k)
				default:
					if v, ok := c.Get(k); ok && v != k {
						t.Error(k, v)
					}
				}
			}
		})
	}
	wg.Wait()
	if c.Len() > 50 {
		t.Fatal(c.Len())
	}
}
