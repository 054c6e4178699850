package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/idem-go/idem/examples/stripepay/stripemock"
)

var errTimeout = errors.New("the provider timed out")

// fakeProvider repeats a key's first reply for 24 hours, without checking that the request is the
// same.
type fakeProvider struct {
	mu      sync.Mutex
	replies map[string]reply
	charges []string

	refusal     error // if set, requests fail with it before they have any effect
	loseReplies bool  // if set, requests take effect and then time out
}

type reply struct {
	id   string
	err  error
	time time.Time
}

func newFakeProvider() *fakeProvider { return &fakeProvider{replies: map[string]reply{}} }

func (p *fakeProvider) charge(_ context.Context, key, card string, cents int64) (string, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.refusal != nil {
		return "", p.refusal
	}

	r, found := p.replies[key]
	if !found || time.Since(r.time) >= 24*time.Hour {
		r = reply{time: time.Now()}
		if card == stripemock.EmptyCard {
			r.err = &DeclinedError{Code: "insufficient_funds"}
		} else {
			p.charges = append(p.charges, fmt.Sprintf("%d cents on %s", cents, card))
			r.id = fmt.Sprint("charge-", len(p.charges))
		}
		p.replies[key] = r
	}
	if p.loseReplies {
		return "", errTimeout
	}
	return r.id, r.err
}

func (p *fakeProvider) find(_ context.Context, key string, _ int64) (string, bool, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r, found := p.replies[key]
	return r.id, found, r.err
}
