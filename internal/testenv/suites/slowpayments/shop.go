package slowpayments

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore/relay"
	"github.com/idem-go/idem/internal/testenv/stores"
)

var (
	errDeclined = errors.New("declined")
	errKilled   = errors.New("the shop was killed")
	errTooEarly = errors.New("the order has an outcome before its debit ended")

	provider = idem.Provider{KeyPurpose: "provider", Deduplicates: true, SearchLag: 10 * time.Minute}
)

// shop is one process.
type shop struct {
	store                  *relay.Store
	bank                   *bank
	payments, orders, jobs *idem.Operation
	pay, checkOut          func(context.Context, string) (bool, error)
	collect                func(context.Context, string) error
}

func newShop(t *testing.T, store *relay.Store, b *bank) *shop {
	t.Helper()

	s := &shop{store: store, bank: b}
	watch := watcher{t, store}
	common := []idem.OperationOption{
		idem.WithLeaseTTL(time.Minute), idem.WithRetention(idem.RetainForever), idem.ReplayableSentinel("declined", errDeclined),
		idem.WithLogger(slog.New(slog.NewTextHandler(watch, &slog.HandlerOptions{Level: slog.LevelWarn}))),
		idem.WithObserver(idem.Observer{Notice: watch.notice, End: watch.end}),
	}
	withWindow := append(slices.Clip(common), idem.WithRerunWindow(23*time.Hour))
	s.payments = stores.Operation(t, "payments", store, idem.AtLeastOnce, withWindow...)
	s.orders = stores.Operation(t, "orders", store, idem.AtLeastOnce, withWindow...)
	s.jobs = stores.Operation(t, "jobs", store, idem.AtLeastOnce, common...)

	var err error
	byID := idem.KeyOf(strings.Clone)
	s.pay, err = idem.Wrap(s.payments, "debit", byID, func(ctx context.Context, id string) (bool, error) {
		o := s.order(id)
		err := s.debit(ctx, o)
		if o.form == alone {
			err = s.finish(ctx, o, err)
		}
		return true, err
	}, idem.UntilDone(), idem.WithoutFingerprint(), idem.WithUniqueKeys())
	testenv.Must(t, err)

	payAndFinish := func(ctx context.Context, id string) error {
		return s.finish(ctx, s.order(id), testenv.ErrorOf(s.pay(ctx, id)))
	}
	s.checkOut, err = idem.Wrap(s.orders, "check out", byID, func(ctx context.Context, id string) (bool, error) {
		return true, payAndFinish(ctx, id)
	}, idem.UntilDone(), idem.WithoutFingerprint())
	testenv.Must(t, err)
	s.collect, err = idem.Later(s.jobs, "collect", byID, func(ctx context.Context, id string) error {
		if err := payAndFinish(ctx, id); !errors.Is(err, errDeclined) {
			return err
		}
		return nil
	}, idem.WithoutFingerprint())
	testenv.Must(t, err)
	return s
}

func (s *shop) order(id string) *order {
	return s.bank.orders[slices.IndexFunc(s.bank.orders, func(o *order) bool { return o.id == id })]
}

func (s *shop) debit(ctx context.Context, o *order) error {
	b := s.bank
	send := func(_ context.Context, key string) (bool, error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		if s.store.IsKilled() {
			return false, errKilled
		}
		if b.byKey[key] == nil || time.Since(o.acceptedAt) > day {
			b.byKey[key], o.acceptedAt = o, time.Now()
			o.requests++
		}
		if o.killsInSend {
			o.killsInSend = false
			s.store.Kill()
		}
		return false, &idem.Waiting{ID: o.id}
	}
	find := func(_ context.Context, key string) (result, found bool, _ error) {
		b.mu.Lock()
		defer b.mu.Unlock()
		if o.killsInLookup && time.Since(o.acceptedAt) > 2*day {
			o.killsInLookup = false
			s.store.Kill()
		}
		switch {
		case b.byKey[key] == nil:
			return false, false, nil
		case !o.hasEnded():
			return false, true, &idem.Waiting{ID: o.id}
		case o.fails:
			return false, true, errDeclined
		}
		return true, true, nil
	}
	return testenv.ErrorOf(idem.StepWithLookup(ctx, "debit", provider, send, find))
}

// finish ships or refuses an order whose debit ended with result.
func (s *shop) finish(ctx context.Context, o *order, result error) error {
	if result != nil && !errors.Is(result, errDeclined) {
		return result
	}
	_, err := idem.Step(ctx, "save", func(context.Context) (_ bool, err error) {
		s.bank.update(func() {
			switch {
			case s.store.IsKilled():
				err = errKilled
			case !o.hasEnded():
				err = errTooEarly
			case result == nil:
				o.shipments++
			default:
				o.refusals++
			}
		})
		return true, err
	})
	if err != nil {
		return err
	}
	return result
}

func (s *shop) operations() []*idem.Operation { return []*idem.Operation{s.payments, s.orders, s.jobs} }

func (s *shop) resume(t *testing.T) (stop func()) {
	t.Helper()

	ctx, cancel := context.WithCancel(t.Context())
	var loops sync.WaitGroup
	for _, op := range s.operations() {
		loops.Go(func() {
			if err := op.Resume(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	time.Sleep(time.Millisecond) // the bubble's clock moves only once the loops have started
	return func() {
		cancel()
		loops.Wait()
	}
}

// receive handles the orders and webhooks that are due, and returns the orders that it woke. Whatever
// a killed shop misses goes to the next one.
func (s *shop) receive(t *testing.T) (woken []*order) {
	t.Helper()

	for _, o := range s.bank.orders {
		var hasEnded bool
		s.bank.update(func() { hasEnded = o.hasEnded() })

		var err error
		switch {
		case s.store.IsKilled():
			return nil
		case !o.isPlaced && !time.Now().Before(o.placedAt):
			err = s.place(t.Context(), o)
			o.isPlaced = err == nil || o.requestsSoFar(s.bank) > 0 // a customer whose debit began doesn't return
		case hasEnded && !o.losesWebhook && !o.isNotified:
			err = s.payments.Wake(t.Context(), "debit", o.id)
			o.isNotified = err == nil
			woken = append(woken, o)
		}
		if err != nil && !s.store.IsKilled() {
			t.Errorf("%s: %v", o.id, err)
		}
	}
	return woken
}

func (o *order) requestsSoFar(b *bank) (n int) {
	b.update(func() { n = o.requests })
	return n
}

func (s *shop) place(ctx context.Context, o *order) error {
	if o.form == inJob {
		return s.collect(ctx, o.id)
	}
	call := s.pay
	if o.form == inCall {
		call = s.checkOut
	}
	switch _, err := call(ctx, o.id); {
	case err == nil:
		return errTooEarly
	case !errors.Is(err, idem.ErrPending):
		return err
	}
	return nil
}

func (s *shop) wantNothingUnknown(t *testing.T) {
	t.Helper()
	for _, op := range s.operations() {
		for outcome, err := range op.Unknown(t.Context()) {
			if !s.store.IsKilled() {
				t.Errorf("%v is listed as unknown, with the error %v", outcome, err)
			}
		}
	}
}

func (s *shop) wantResults(t *testing.T) {
	t.Helper()
	for _, o := range s.bank.orders {
		op, name := s.payments, "debit"
		if o.form == inCall {
			op, name = s.orders, "check out"
		}
		var want error
		if o.fails {
			want = errDeclined
		}
		if _, err := op.ResultOf[bool](t.Context(), name, o.id); !errors.Is(err, want) {
			t.Errorf("%s ended with %v, want %v", o.id, err, want)
		}
	}
}

// watcher fails the test if a live process logs a warning, or reports anything that an alert in
// examples/metrics counts.
type watcher struct {
	t     *testing.T
	store *relay.Store
}

func (w watcher) Write(line []byte) (int, error) {
	if !w.store.IsKilled() {
		w.t.Errorf("the shop logged %s", line)
	}
	return len(line), nil
}

func (w watcher) notice(_ context.Context, n idem.Notice) {
	withoutAlert := []idem.NoticeKind{idem.NoticeWaiting, idem.NoticeTakeover, idem.NoticeResumed, idem.NoticeRetry}
	if !w.store.IsKilled() && !slices.Contains(withoutAlert, n.Kind) {
		w.t.Errorf("%s sent the notice %q: %v", n.Info.Key, n.Kind, n.Err)
	}
}

func (w watcher) end(_ context.Context, info idem.Info, err error, _ time.Duration) {
	isExpected := err == nil || errors.Is(err, errDeclined) || errors.Is(err, idem.ErrInProgress) || errors.As(err, new(*idem.Waiting))
	if !w.store.IsKilled() && !info.Ran && !isExpected {
		w.t.Errorf("%s was refused: %v", info.Key, err)
	}
}
