package traits

import (
	"context"

	"github.com/idem-go/idem/driver"
)

// SharedPoll lets Resume ask about all of an operation's functions at once, instead of listing each one's keys.
type SharedPoll struct {
	// Store is the driver that users hold.
	Store driver.Resumer
	// IdleScopes returns scopes in which [driver.Resumer.Unfinished] would find nothing now. It leaves out
	// any that it isn't sure of.
	IdleScopes func(ctx context.Context, scopes []string) ([]string, error)
}

// SharedPollOf returns nil if the store has no shared poll, or if r is a wrapper with an Unfinished of its own,
// which may look in other scopes or stores.
func SharedPollOf(r driver.Resumer) *SharedPoll {
	if h, ok := r.(interface{ traits() Traits }); ok {
		if poll := h.traits().SharedPoll; poll != nil && poll.Store == r {
			return poll
		}
	}
	return nil
}
