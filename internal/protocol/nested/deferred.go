package nested

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"

	"github.com/idem-go/idem/driver"
)

// Deferred holds the copies that a first run needs only if it fails. The zero value is ready to use.
type Deferred struct {
	mu     sync.Mutex
	copies map[driver.Key]*Copy // by the nested call's key
}

// Add is like [Memory.Remember], but stores nothing before [Memory.RememberDeferred].
func (d *Deferred) Add(nested driver.Key, c *Copy) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.copies == nil {
		d.copies = map[driver.Key]*Copy{}
	}
	d.copies[nested] = c
}

func (d *Deferred) drop(nested driver.Key) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.copies, nested)
}

// RememberDeferred stores the copies from [Deferred.Add].
func (m Memory) RememberDeferred(ctx context.Context) (err error) {
	m.Deferred.mu.Lock()
	copies := maps.Clone(m.Deferred.copies)
	m.Deferred.mu.Unlock()
	for _, nested := range slices.SortedFunc(maps.Keys(copies), compareKeys) {
		err = cmp.Or(err, m.Remember(ctx, nested, copies[nested]))
	}
	return err
}
