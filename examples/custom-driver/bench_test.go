package boltdriver_test

import (
	"context"
	"flag"
	"fmt"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/testenv"
)

var records = flag.Int("records", 10_000, "the number of records in the larger store of BenchmarkSize")

// BenchmarkSize compares a store that has 1,000 records with a larger one. It alternates between
// the two, so that both meet the same load of the machine. The files are not synced.
//
//	go test ./examples/custom-driver -run='^$' -bench=Size -records=1000000 -timeout=1h
func BenchmarkSize(b *testing.B) {
	small := fill(b, 1000)
	large := fill(b, *records)

	for _, action := range []struct {
		name string
		do   func(*service)
	}{{"first call", (*service).firstCall}, {"replay", (*service).replay}, {"look", (*service).look}} {
		b.Run(action.name, func(b *testing.B) {
			var took [2]time.Duration
			for b.Loop() {
				for i, s := range []*service{small, large} {
					began := time.Now()
					action.do(s)
					took[i] += time.Since(began)
				}
			}
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(float64(took[0])/float64(b.N), "small-ns/op")
			b.ReportMetric(float64(took[1])/float64(b.N), "large-ns/op")
			b.ReportMetric(float64(took[1])/float64(took[0]), "large/small")
		})
	}
}

// service has a resumable function, and a store with its records.
type service struct {
	b       *testing.B
	store   *idemkv.Store
	pay     func(context.Context, int) (int, error)
	scope   string
	orders  int
	replays int
}

func fill(b *testing.B, orders int) *service {
	b.Helper()
	// The clock stands still, so no sweep runs beside the measurement.
	now := time.Now()
	store, err := idemkv.New(open(b), idemkv.WithClock(func() time.Time { return now }))
	testenv.Must(b, err)
	op, err := idem.New("payments", store, idem.AtLeastOnce)
	testenv.Must(b, err)

	s := &service{b: b, store: store}
	key := func(order int) (string, error) { return fmt.Sprint("order-", order), nil }
	s.pay, err = idem.Wrap(op, "pay", key, func(_ context.Context, order int) (int, error) { return order, nil }, idem.Resumable())
	testenv.Must(b, err)
	for range orders {
		s.firstCall()
	}

	first, err := store.List(b.Context(), driver.ListParams{Limit: 1})
	testenv.Must(b, err)
	s.scope = first.Records[0].Key.Scope
	return s
}

func (s *service) firstCall() {
	s.orders++
	_, err := s.pay(s.b.Context(), s.orders)
	testenv.Must(s.b, err)
}

func (s *service) replay() {
	s.replays += 7919
	_, err := s.pay(s.b.Context(), 1+s.replays%s.orders)
	testenv.Must(s.b, err)
}

// look makes the request with which Resume searches for unfinished keys.
func (s *service) look() {
	_, err := s.store.Unfinished(s.b.Context(), driver.UnfinishedParams{Scope: s.scope, Limit: 50})
	testenv.Must(s.b, err)
}
