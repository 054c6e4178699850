package recipes_test

import (
	"errors"
	"strings"
	"sync"

	"github.com/idem-go/idem"
)

var (
	errDeclined = errors.New("the card was declined")
	errTimeout  = errors.New("the provider did not respond")
	errReused   = errors.New("the key was used with other parameters")

	declines = idem.ReplayableSentinel("declined", errDeclined)
)

// A fault is what happens to one request to the provider.
type fault string

const (
	none        fault = "no fault"
	decline     fault = "decline"
	lostReply   fault = "lost reply"   // the provider pays, and the caller times out
	lostRequest fault = "lost request" // the provider does nothing, and the caller times out
	crash       fault = "crash"        // the provider pays, and the caller's process crashes
)

// A provider acts once for each key, replays its declines too, and rejects a key that's reused for
// something else.
type provider struct {
	mu      sync.Mutex
	crash   func()
	faults  []fault
	replies map[string]reply
	paid    []string
}

type reply struct {
	item string
	err  error
}

func (p *provider) onCrash(crash func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.crash = crash
}

// next sets the faults of the next requests.
func (p *provider) next(faults ...fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.faults = faults
}

// forgetKeys makes every key new again, as happens at a real provider after a day or so.
func (p *provider) forgetKeys() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.replies = nil
}

// pay pays for an item and returns the payment's ID.
func (p *provider) pay(key, item string) (id string, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f := none
	if len(p.faults) > 0 {
		f, p.faults = p.faults[0], p.faults[1:]
	}
	if f == lostRequest {
		return "", errTimeout
	}

	r, seen := p.replies[key]
	if !seen {
		r = reply{item: item}
		if f == decline {
			r.err = errDeclined
		} else {
			p.paid = append(p.paid, item)
		}
		if p.replies == nil {
			p.replies = map[string]reply{}
		}
		p.replies[key] = r
	}

	switch {
	case f == crash:
		p.crash()
		return "", errTimeout
	case f == lostReply:
		return "", errTimeout
	case r.item != item:
		return "", errReused
	case r.err != nil:
		return "", r.err
	}
	return "id of " + item, nil
}

// charges returns the items that were paid for, separated by commas.
func (p *provider) charges() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return strings.Join(p.paid, ", ")
}
