package console_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

const deadLettersPage = "dead-letters?operation=events&function=publish"

// withDeadLetters returns a store with a dead letter for each key, whose error names that key.
func withDeadLetters(t *testing.T, keys ...string) driver.Driver {
	t.Helper()
	d := stores.Memory(t)
	op := stores.Operation(t, "events", d, idem.AtLeastOnce, idem.WithRetention(30*24*time.Hour))
	publish, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(_ context.Context, key string) error {
		return idem.Permanent(errors.New("no topic for " + key))
	})
	testenv.Must(t, err)
	for _, key := range keys {
		testenv.Must(t, errors.Join(publish(t.Context(), key), op.Drain(t.Context())))
	}
	return d
}

func TestErrorsOfDeadLettersCanBeSearchedOnlyIfTheyAreShown(t *testing.T) {
	t.Parallel()
	d := withDeadLetters(t, "orders", "refunds")
	const search = deadLettersPage + "&containing=for+orders"
	open(t, d, console.WithResults()).get(search).want(t, map[string]bool{"Dead letters with this error: 1.": true, "refunds": false})
	open(t, d).get(search).want(t, map[string]bool{"Dead letters: 2.": true, "no topic": false})
}

func TestPageWithoutAHandlerHasNoDeadLetters(t *testing.T) {
	t.Parallel()
	s := open(t, withDeadLetters(t, "orders"))
	for _, query := range []string{"", "operation=events", "function=publish"} {
		s.get("dead-letters?"+query).want(t, map[string]bool{"Dead letters: 0.": true})
	}
}

func TestIncompleteFormRetriesNoDeadLetters(t *testing.T) {
	t.Parallel()
	s := open(t, withDeadLetters(t, "orders"), console.WithActions(ann))
	for _, field := range []string{"error", "why", "newest"} {
		p := s.post(deadLettersPage, s.get(deadLettersPage).form("error", "any", "why", "ticket 7", field, ""))
		if p.status != http.StatusUnprocessableEntity || !p.says("Choose which jobs to run") || !p.says("Dead letters: 1.") {
			t.Errorf("without %s: got %d and %s, want the form again", field, p.status, p.body)
		}
	}
}

func TestDeadLettersPageReportsARetryOnlyAfterOne(t *testing.T) {
	t.Parallel()
	s := open(t, withDeadLetters(t))
	for query, want := range map[string]bool{"": false, "&due=-1": false, "&due=0": true, "&due=2": true} {
		s.get(deadLettersPage+query).want(t, map[string]bool{`role="status"`: want})
	}
}

func TestNextDeadLetterIsAnotherOfTheSameHandlerOrElseTheirList(t *testing.T) {
	t.Parallel()
	d := withDeadLetters(t, "orders", "refunds")
	lose(t, stores.Operation(t, "payments", d, idem.AtMostOnce), "lost")
	s := open(t, d, console.WithActions(ann))
	retry := func(record page) (next page) {
		change := "change?" + record.url.RawQuery
		done := s.post(change, s.post(change, record.form("action", "retry", "why", "ticket 7")).form())
		return s.get(done.linkTo(t, "dead-letters=yes"))
	}

	next := retry(pageOf(t, s, "orders"))
	if got := next.url.Query().Get("key"); got != "refunds" {
		t.Fatalf("got %s, want the other dead letter", next.url)
	}
	if got, want := retry(next).url.RequestURI(), "/records?dead-letters=publish&operation=events"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestOnlyARetryOfAnOldDeadLetterWarnsOfARepeatedCharge(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := openInProcess(t, withDeadLetters(t, "orders"), console.WithActions(ann))
		confirmation := func(action string) page {
			record := pageOf(t, s, "orders")
			return s.post("change?"+record.url.RawQuery, record.form("action", action, "why", "ticket 7", "replace", ""))
		}
		confirmation("retry").want(t, map[string]bool{"Run now": true, "note bad": false})

		time.Sleep(24 * time.Hour)
		confirmation("retry").want(t, map[string]bool{"Run now": true, "could repeat a charge": true})
		confirmation("forget").want(t, map[string]bool{"Delete the record": true, "could repeat a charge": false})
	})
}

func TestOverviewCountsADeadLetterOnceAndOffersNoRetryThatWouldSkipThemAll(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := openInProcess(t, withDeadLetters(t, "orders", "refunds"), console.WithActions(ann))
		s.get("").want(t, map[string]bool{">2 dead letters<": true, "2 failed": false, "Retry them together": true})

		time.Sleep(24 * time.Hour)
		s.get("").want(t, map[string]bool{"Retry them together": false, "over 23 hours old": true})
		s.get(deadLettersPage).want(t, map[string]bool{"None of these jobs can be retried together.": true})
	})
}
