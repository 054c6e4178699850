// Package slowpayments checks on any store how payments fare over days and weeks. Its checks run in a
// [testing/synctest] bubble, on an empty store.
package slowpayments

import (
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore/relay"
)

const (
	day       = 24 * time.Hour
	debitTime = 3 * day

	// shortShift is long enough for Resume to finish a woken payment and the call or job around it.
	shortShift = 5 * time.Second

	restartTime = 2 * time.Minute // longer than a lease
)

// Week is a week in which a shop takes debits of three days. A fifth of them fail, a tenth of the
// webhooks are lost, and the shop is killed twice. A third of the debits are inside an UntilDone call,
// and another third inside a job.
type Week struct {
	Debits int           // at least 6
	Tick   time.Duration // how often orders and webhooks arrive; two must fit in the rerun window of 23 hours

	// AlwaysResumes keeps Resume running for nearly all of each tick, for a store that can afford a poll every second.
	AlwaysResumes bool
}

// UsualWeek returns a small week, or a full one under `make test-all`.
func UsualWeek() Week {
	return Week{Debits: testenv.Size(6, 100), Tick: time.Duration(testenv.Size(8, 6)) * time.Hour}
}

// Check fails unless every debit ends correctly, and nothing calls for an operator.
func (w Week) Check(t *testing.T, store *relay.Store) {
	t.Helper()

	b := &bank{byKey: map[string]*order{}}
	start := time.Now()
	for i := range w.Debits {
		b.orders = append(b.orders, &order{
			id:           fmt.Sprint("order-", i),
			placedAt:     start.Add(3 * day * time.Duration(i) / time.Duration(w.Debits)),
			form:         form(i % 3),
			fails:        i%5 == 0,
			losesWebhook: i%20 == 5 || i%20 == 12,
		})
	}
	b.orders[w.Debits/2].killsInSend = true
	b.orders[w.Debits/2+1].killsInLookup = true

	s, kills := newShop(t, store.NewProcess(), b), 0
	for tick := start; !tick.After(start.Add(7 * day)); tick = tick.Add(w.Tick) {
		time.Sleep(time.Until(tick))
		var idle time.Duration
		if w.AlwaysResumes {
			idle = w.Tick - restartTime - 3*shortShift
		}
		for s.work(t, idle); s.store.IsKilled(); kills++ {
			time.Sleep(restartTime)
			s = newShop(t, store.NewProcess(), b)
			s.wantNothingUnknown(t)
			s.work(t, 0)
		}
	}

	b.wantEnded(t, b.orders)
	s.wantResults(t)
	if kills != 2 {
		t.Errorf("the shop was killed %d times, want 2", kills)
	}
}

// work runs Resume while the shop handles what's due, and for idle afterward.
func (s *shop) work(t *testing.T, idle time.Duration) {
	t.Helper()

	stop := s.resume(t)
	defer stop()
	woken := s.receive(t)
	time.Sleep(shortShift)
	if !s.store.IsKilled() {
		s.bank.wantEnded(t, woken)
		s.wantNothingUnknown(t)
		time.Sleep(idle)
	}
}

// form is how the shop makes a debit.
type form int

const (
	alone form = iota
	inCall
	inJob
)

// order is a debit's script and its history. The bank's mutex guards the history.
type order struct {
	id                         string
	placedAt                   time.Time
	form                       form
	fails, losesWebhook        bool
	killsInSend, killsInLookup bool

	isPlaced, isNotified bool
	acceptedAt           time.Time
	requests             int
	shipments, refusals  int
}

func (o *order) hasEnded() bool { return o.requests > 0 && time.Since(o.acceptedAt) >= debitTime }

// bank holds whatever outlasts the shop's processes.
type bank struct {
	orders []*order

	mu    sync.Mutex
	byKey map[string]*order
}

func (b *bank) update(change func()) {
	b.mu.Lock()
	defer b.mu.Unlock()
	change()
}

func (b *bank) wantEnded(t *testing.T, orders []*order) {
	t.Helper()
	b.mu.Lock()
	defer b.mu.Unlock()

	for _, o := range orders {
		if o.requests != 1 || o.shipments+o.refusals != 1 || (o.refusals == 1) != o.fails {
			t.Errorf("%s had %d requests, %d shipments, and %d refusals, and its debit failed: %v", o.id, o.requests, o.shipments, o.refusals, o.fails)
		}
	}
}
