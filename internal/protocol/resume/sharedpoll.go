package resume

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/engine/request"
)

// sharedPollPatience is how long lanes wait for a shared poll's reply before they scan for themselves. Shared
// polls are that much more frequent than a lane's own, so that no key is found later.
const sharedPollPatience = 250 * time.Millisecond

// sharedPoll asks the store once which of the waiting lanes' scopes have nothing due. It can only save scans:
// after an error or without a prompt reply, each lane scans all of its scopes, and reports its own errors.
type sharedPoll struct {
	store     *traits.SharedPoll // may be nil
	functions func() []Function

	mu   sync.Mutex
	next *pollRound // nil until a lane waits for it
}

type pollRound struct {
	scopes map[string]bool
	idle   map[string]bool // may be read once done is closed
	done   chan struct{}
}

// savesRequests is false for a single function, whose own scan is one request too.
func (p *sharedPoll) savesRequests() bool { return p.store != nil && len(p.functions()) > 1 }

// await waits for the next poll, and returns the scopes that need no scan. A ring ends the wait.
func (p *sharedPoll) await(ctx context.Context, functions []Function, rings <-chan struct{}) (idle map[string]bool) {
	round := p.join(functions)
	select {
	case <-round.done:
		return round.idle
	case <-rings:
	case <-ctx.Done():
	}
	return nil
}

func (p *sharedPoll) join(functions []Function) *pollRound {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.next == nil {
		p.next = &pollRound{scopes: map[string]bool{}, done: make(chan struct{})}
	}
	for i := range functions {
		p.next.scopes[functions[i].Scope] = true
	}
	return p.next
}

// takeRound returns nil if no lane is waiting.
func (p *sharedPoll) takeRound() *pollRound {
	p.mu.Lock()
	defer p.mu.Unlock()
	round := p.next
	p.next = nil
	return round
}

// run polls until ctx is done. It never has two requests out, and doesn't cancel a slow one, which would
// cost its connection.
func (p *sharedPoll) run(ctx context.Context) {
	var requests sync.WaitGroup
	defer requests.Wait()
	turn := make(chan struct{}, 1)
	for wait.Sleep(ctx, wait.Jitter(pollInterval-sharedPollPatience)) {
		round := p.takeRound()
		if round == nil {
			continue
		}
		select {
		case turn <- struct{}{}:
			requests.Go(func() {
				p.ask(ctx, round)
				<-turn
			})
		default:
			close(round.done)
		}
	}
}

func (p *sharedPoll) ask(ctx context.Context, round *pollRound) {
	impatience := time.AfterFunc(sharedPollPatience, func() { close(round.done) })
	idle, err := request.Send(ctx, nil, request.Background, p.store.IdleScopes, slices.Sorted(maps.Keys(round.scopes)), nil)
	if !impatience.Stop() {
		return
	}
	if err == nil {
		round.idle = make(map[string]bool, len(idle))
		for _, scope := range idle {
			round.idle[scope] = true
		}
	}
	close(round.done)
}
