// Package payouts is a service whose payouts have a lookup, for tests of the operators' tools.
package payouts

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// Bank says how the service's bank behaves, and which code the service runs. The zero value pays.
type Bank struct {
	IsDown       bool // it refuses requests with a 503
	LosesReplies bool // it pays, but the reply is lost
	IsSlow       bool // it accepts requests, and is still working on them
	SearchIsDown bool
	DuringSearch func() // called once a search has its response

	Step string // the name of the step that pays, or "" for "pay"
}

// Service has the function "send" in the operation "payouts".
type Service struct {
	Op *idem.Operation

	t   *testing.T
	pay func(context.Context, string) (string, error)

	mu   sync.Mutex
	bank Bank
	paid map[string]bool
	seen Seen
}

// Seen is what has happened so far.
type Seen struct {
	Runs, Requests, Searches int
	Reference                string   // of the last request
	Saved                    []string // the receipts that reached the step after the payout
}

// Start returns a service whose bank has no idempotency keys, and a search that lags.
func Start(t *testing.T, store driver.Driver, lag time.Duration, bank Bank, opts ...idem.OperationOption) *Service {
	t.Helper()
	return StartWith(t, store, idem.Provider{KeyPurpose: "provider", SearchLag: lag}, bank, opts...)
}

// StartWith is like [Start] for any provider.
func StartWith(t *testing.T, store driver.Driver, p idem.Provider, bank Bank, opts ...idem.OperationOption) *Service {
	t.Helper()
	op, err := idem.New("payouts", store, idem.AtLeastOnce, append(opts, idem.WithLogger(slog.New(slog.DiscardHandler)))...)
	testenv.Must(t, err)
	s := &Service{Op: op, t: t, bank: bank, paid: map[string]bool{}}
	s.pay, err = idem.Wrap(op, "send", idem.KeyOf(strings.Clone), func(ctx context.Context, id string) (string, error) {
		send := func(_ context.Context, reference string) (string, error) { return s.send(id, reference) }
		receipt, err := idem.StepWithLookup(ctx, s.beginRun(), p, send, s.find)
		if err != nil {
			return "", err
		}
		return idem.Step(ctx, "save", func(context.Context) (string, error) {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.seen.Saved = append(s.seen.Saved, receipt)
			return receipt, nil
		})
	}, idem.UntilDone(), idem.WithoutFingerprint())
	testenv.Must(t, err)
	return s
}

func (s *Service) beginRun() (step string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen.Runs++
	if s.bank.Step == "" {
		return "pay"
	}
	return s.bank.Step
}

func (s *Service) send(id, reference string) (string, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.seen.Requests++
	s.seen.Reference = reference
	if s.bank.IsDown {
		return "", fmt.Errorf("POST /transfers/%s for %s: 503 Service Unavailable", reference, id)
	}
	s.paid[reference] = true
	if s.bank.LosesReplies {
		return "", errors.New("no response")
	}
	return s.receipt()
}

func (s *Service) find(_ context.Context, reference string) (string, bool, error) {
	s.mu.Lock()
	if s.bank.DuringSearch != nil {
		defer s.bank.DuringSearch()
	}
	defer s.mu.Unlock()
	s.seen.Searches++
	switch {
	case s.bank.SearchIsDown:
		return "", false, fmt.Errorf("GET /transfers/%s: search is down", reference)
	case !s.paid[reference]:
		return "", false, nil
	}
	receipt, err := s.receipt()
	return receipt, true, err
}

func (s *Service) receipt() (string, error) {
	if s.bank.IsSlow {
		return "", &idem.Waiting{ID: "tr_1"}
	}
	return "tr_1", nil
}

// Set changes the bank's behavior.
func (s *Service) Set(bank Bank) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.bank = bank
}

// Seen returns what has happened so far.
func (s *Service) Seen() Seen {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.seen
}

// Pay starts the payouts po-1 to po-n.
func (s *Service) Pay(n int) {
	for i := range n {
		_, _ = s.pay(s.t.Context(), fmt.Sprint("po-", i+1))
	}
}

// PayInJob starts the payout po-1 from the job "settle".
func (s *Service) PayInJob() {
	s.t.Helper()
	enqueue, err := idem.Later(s.Op, "settle", idem.KeyOf(strings.Clone), func(ctx context.Context, id string) error {
		_, err := s.pay(ctx, id)
		return err
	})
	testenv.Must(s.t, err)
	testenv.Must(s.t, errors.Join(enqueue(s.t.Context(), "po-1"), s.Op.Drain(s.t.Context())))
}

// ResumeAfter lets time pass, and runs what's due. Like a running Resume, it then schedules those calls' next runs.
func (s *Service) ResumeAfter(d time.Duration) {
	s.t.Helper()
	time.Sleep(d)
	for range 2 {
		testenv.Must(s.t, s.Op.ResumeOnce(s.t.Context()))
	}
}
