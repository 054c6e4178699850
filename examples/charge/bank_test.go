package main

// This file serves the tests of the example itself, so leave it out of your copy.

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"sync"
	"time"
)

var errNoReply = errors.New("the provider did not respond")

// bank is a provider that remembers a key for a day, and rejects another amount under that key.
type bank struct {
	mu           sync.Mutex
	losesReplies int
	declines     bool
	panics       bool          // as a client might on a reply that it doesn't expect
	delay        time.Duration // between a charge and its reply
	lossDelay    time.Duration // before a lost reply becomes an error, if that takes over a second
	downUntil    time.Time
	byKey        map[string]reply
	charges      []int
	interrupted  bool // a request was canceled before its timeout
}

type reply struct {
	Receipt
	err  error
	time time.Time
}

func (b *bank) charge(ctx context.Context, key string, cents int) (Receipt, error) {
	r, delay := b.receive(key, cents)
	select {
	case <-time.After(delay):
		return r.Receipt, r.err
	case <-ctx.Done():
		b.set(func(b *bank) { b.interrupted = b.interrupted || errors.Is(ctx.Err(), context.Canceled) })
		return Receipt{}, ctx.Err()
	}
}

func (b *bank) receive(key string, cents int) (reply, time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if time.Now().Before(b.downUntil) {
		return reply{err: errors.New("the provider is down")}, 0
	}
	r, found := b.byKey[key]
	switch {
	case found && time.Since(r.time) < day && r.Cents != cents:
		return reply{err: errors.New("the key was used with other parameters")}, 0
	case found && time.Since(r.time) < day:
	case b.declines:
		r = reply{Receipt{Cents: cents}, &CardDeclined{Code: "limit"}, time.Now()}
	default:
		b.charges = append(b.charges, cents)
		r = reply{Receipt{"charge-" + strconv.Itoa(len(b.charges)), cents}, nil, time.Now()}
	}
	if b.byKey == nil {
		b.byKey = map[string]reply{}
	}
	b.byKey[key] = r
	if b.panics {
		panic("nil pointer dereference")
	}
	if b.losesReplies > 0 {
		b.losesReplies--
		return reply{err: errNoReply}, max(time.Second, b.lossDelay)
	}
	return r, b.delay
}

func (b *bank) set(change func(*bank)) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change(b)
}

// charged returns the amount of each charge.
func (b *bank) charged() []int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return slices.Clone(b.charges)
}
