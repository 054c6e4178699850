package backlog

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// Scopes has a key in every state that matters to a poll.
type Scopes struct{ All, Idle []string }

// FillScopes stores one key in most of 40 scopes. It's due, or postponed, or running, or its lease has expired.
func FillScopes(t *testing.T, store driver.Driver) (s Scopes) {
	t.Helper()
	resumer, _ := driver.As[driver.Resumer](store)
	for i := range 40 {
		p := driver.ClaimParams{
			Key: driver.Key{Scope: fmt.Sprintf("function %d\x00\xff{'", i), ID: fmt.Sprint("order-", i)}, Token: stores.NewToken(),
			Lease: time.Hour, OnLapse: driver.TakeOver, Guarantee: driver.AtLeastOnce, Retention: time.Hour, Format: 1, Input: []byte("500"),
		}
		isDue := false
		switch i % 5 {
		case 1:
			isDue = true
			Fail(t, store, &p)
			awaitDue(t, resumer, p.Key.Scope)
		case 2:
			Fail(t, store, &p)
			later := driver.PostponeParams{Key: p.Key, Fence: awaitDue(t, resumer, p.Key.Scope), For: time.Hour, Format: 1}
			testenv.Must(t, testenv.ErrorOf(resumer.Postpone(t.Context(), later)))
		case 3:
			testenv.Must(t, testenv.ErrorOf(store.Claim(t.Context(), p)))
		case 4:
			isDue, p.Lease = true, time.Millisecond
			testenv.Must(t, testenv.ErrorOf(store.Claim(t.Context(), p)))
			awaitDue(t, resumer, p.Key.Scope)
		}
		if s.All = append(s.All, p.Key.Scope); !isDue {
			s.Idle = append(s.Idle, p.Key.Scope)
		}
	}
	slices.Sort(s.Idle)
	return s
}

// Fail claims a key with an input, and leaves it due.
func Fail(t *testing.T, store driver.Driver, p *driver.ClaimParams) {
	t.Helper()
	testenv.Must(t, testenv.ErrorOf(store.Claim(t.Context(), *p)))
	testenv.Must(t, testenv.ErrorOf(store.Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Unfinished: true})))
}

func awaitDue(t *testing.T, store driver.Resumer, scope string) (fence int64) {
	t.Helper()
	for {
		res, err := store.Unfinished(t.Context(), driver.UnfinishedParams{Scope: scope, Limit: 1})
		if testenv.Must(t, err); len(res.Keys) > 0 {
			return res.Keys[0].Fence
		}
	}
}

// Poll returns the scopes that the store's shared poll finds idle, and fails if one of them has a due key.
func (s Scopes) Poll(t *testing.T, store driver.Resumer) []string {
	t.Helper()
	poll := traits.SharedPollOf(store)
	if poll == nil {
		t.Fatal("the store has no shared poll")
	}
	idle, _ := poll.IdleScopes(t.Context(), s.All) // after an error, Resume scans every scope
	for _, scope := range idle {
		if !slices.Contains(s.Idle, scope) {
			t.Errorf("the poll hides the due key in %q", scope)
		}
	}
	slices.Sort(idle)
	return idle
}

// WantExactPoll also fails if the poll misses an idle scope.
func (s Scopes) WantExactPoll(t *testing.T, store driver.Resumer) {
	t.Helper()
	if idle := s.Poll(t, store); !slices.Equal(idle, s.Idle) {
		t.Errorf("got %d idle scopes, want %d", len(idle), len(s.Idle))
	}
}
