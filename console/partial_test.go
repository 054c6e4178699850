package console_test

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/traits"
	"github.com/idem-go/idem/internal/testenv"
)

// longerThanAScan is a store whose records are followed by as many empty pages as a [large] one
// has.
type longerThanAScan struct{ driver.Driver }

func (l longerThanAScan) Unwrap() driver.Driver { return withoutTraits(l.Driver) }

func (l longerThanAScan) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	if p.After != "" {
		return large(l).List(ctx, p)
	}
	store, _ := driver.As[driver.Lister](l.Driver)
	page, err := store.List(ctx, p)
	page.Next = "1"
	return page, err
}

func TestPartialCountIsShownAsALowerBound(t *testing.T) {
	t.Parallel()
	op, d := payments(t)
	lose(t, op, "pay-1")
	s := open(t, longerThanAScan{d})

	if part := s.get(""); !part.says(">at least 1 unknown<") {
		t.Errorf("want at least 1 unknown, but got %s", part.body)
	}
	if all := s.get("?all=yes"); !all.says(">2 unknown<") || all.says("at least") {
		t.Errorf("want exactly 2 unknown, but got %s", all.body)
	}
}

// filtering is a store whose server can search for unknown outcomes.
type filtering struct {
	longerThanAScan
	traits.Holder
}

func TestCountOfUnknownOutcomesIsExactIfTheServerCanSearchForThem(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		op, d := payments(t)
		lose(t, op, "pay-1")
		pay(t, op, "pay-2", nil)
		s := openInProcess(t, filtering{longerThanAScan{d}, traits.NewHolder(traits.Traits{IndexesUnknown: true})})
		s.get("").want(t, map[string]bool{">2 unknown<": true, ">at least 1 succeeded<": true})
	})
}

func TestOverviewShowsOnlyTheFirstRunningCalls(t *testing.T) {
	t.Parallel()
	_, d := payments(t)
	for i := range 23 {
		testenv.Must(t, testenv.ErrorOf(d.Claim(t.Context(), driver.ClaimParams{
			Key: driver.Key{Scope: "payments", ID: strconv.Itoa(i)}, Token: driver.Token{1}, Format: 1, Guarantee: driver.AtLeastOnce,
			Lease: time.Hour, OnLapse: driver.TakeOver, Retention: time.Hour,
		})))
	}
	if p := open(t, d).get(""); strings.Count(p.body, `href="record?`) != 20 || !p.says(">3 more<") {
		t.Errorf("want 20 calls and a link to 3 more, but got %s", p.body)
	}
}

func TestConfirmationWarnsAboutAFailureForAnHTTPRequest(t *testing.T) {
	t.Parallel()
	for scope, want := range map[string]bool{"POST /payments": true, "a function": false} {
		op, d := payments(t)
		_ = idem.Do(t.Context(), "pay-1", func(context.Context) error { return context.DeadlineExceeded }, idem.On(op), idem.WithScope(scope))
		s := open(t, d, console.WithActions(ann))
		link := s.get("").linkTo(t, "pay-1")

		form := s.get(link).form("action", "failed", "failure", "declined", "why", "ticket 7")
		confirmation := s.post("change"+link[len("record"):], form)
		if !confirmation.says("Confirm this change") || confirmation.says("receives a 500") != want {
			t.Errorf("%s: want a confirmation with a warning: %t, but got %s", scope, want, confirmation.body)
		}
	}
}
