package admin

import (
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/identity"
)

// Backlog sums up the calls of idem.Later that have no outcome yet: those that wait, and those that are running.
type Backlog struct {
	Calls int
	Since time.Time // when the oldest call was stored
}

func (b *Backlog) add(r *driver.Record) {
	if !r.Unfinished && r.State != driver.StateClaimed || !isLater(r.Key) {
		return
	}
	if stored := time.UnixMicro(r.Generation); b.Calls == 0 || stored.Before(b.Since) {
		b.Since = stored
	}
	b.Calls++
}

// isLater reports whether the key is that of a call of idem.Later.
func isLater(k driver.Key) bool {
	scopes := nameOf(k).Scopes
	return len(scopes) > 1 && scopes[1] == identity.LaterScope
}
