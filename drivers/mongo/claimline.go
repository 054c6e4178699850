package idemmongo

import (
	"container/list"
	"context"
	"math"
	"sync"
	"time"
)

const (
	slowClaimRead = time.Second // a read this slow suggests that requests are waiting for connections
	leastClaims   = 100         // the client's default pool size, so that the line leaves no connection idle
)

// claimLine keeps a flood of claims out of the client's queue for connections, where renewals and
// outcomes would wait behind them until their leases expired.
//
// It has no limit until a claim's read is slow. It then admits leastClaims at a time, and one more for
// each prompt read, so a larger pool soon fills again. It never refuses a claim.
type claimLine struct {
	mu      sync.Mutex
	limit   int
	running int
	waiting list.List // of chan struct{}, each closed when its claim is admitted
}

func newClaimLine() *claimLine { return &claimLine{limit: math.MaxInt32} }

// enter waits for the claim's turn. Call leave when the claim no longer needs a connection. It's safe
// to call more than once.
func (l *claimLine) enter(ctx context.Context) (leave func(), err error) {
	leave = sync.OnceFunc(func() { l.update(func() { l.running-- }) })
	admitted := make(chan struct{})
	var place *list.Element
	l.update(func() { place = l.waiting.PushBack(admitted) })

	select {
	case <-admitted:
		return leave, nil
	case <-ctx.Done():
	}
	l.update(func() {
		select {
		case <-admitted:
			l.running--
		default:
			l.waiting.Remove(place)
		}
	})
	return nil, ctx.Err()
}

// observeRead adjusts the limit after a claim's read succeeds. Failures don't count, or a shard that's
// down would slow the claims on the others.
func (l *claimLine) observeRead(took time.Duration) {
	l.update(func() {
		if took >= slowClaimRead {
			l.limit = leastClaims
		} else if l.limit < math.MaxInt32 {
			l.limit++
		}
	})
}

// update makes a change under the lock, and then admits the claims that fit.
func (l *claimLine) update(change func()) {
	l.mu.Lock()
	defer l.mu.Unlock()
	change()
	for ; l.running < l.limit && l.waiting.Len() > 0; l.running++ {
		admitted, _ := l.waiting.Remove(l.waiting.Front()).(chan struct{})
		close(admitted)
	}
}
