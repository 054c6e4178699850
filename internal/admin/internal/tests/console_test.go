package tests_test

import (
	"errors"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/lostresponse"
)

func paymentsWithOwnTransaction(t *testing.T) (*idem.Operation, *idemsql.Store) {
	t.Helper()
	store, _ := allstores.SQL(t, testenv.SQLite)
	return stores.Operation(t, "payments", store, idem.AtLeastOnce, idem.WithOwnTransaction()), store.(*idemsql.Store)
}

func TestPageAsksWhatHappenedIfAResponseWasLostWithoutEnlist(t *testing.T) {
	t.Parallel()
	op, store := paymentsWithOwnTransaction(t)
	lostresponse.Send(t, op, nil)

	page := consolePageOf(t, store, lostresponse.Key)
	if !strings.Contains(page, "a retry receives outcome_unknown") || !strings.Contains(page, "What happened?") || strings.Contains(page, "Duplicates receive the outcome") {
		t.Errorf("got %s, want what a retry receives, and a form for the outcome", page)
	}
	if strings.Contains(page, " checked") {
		t.Errorf("got %s, want no choice made for the operator", page)
	}
}

// The response's fields are hidden until its radio button is selected.
func TestOnlyChoiceForACommittedRequestIsSelected(t *testing.T) {
	t.Parallel()
	op, store := paymentsWithOwnTransaction(t)
	lostresponse.Send(t, op, func(r *http.Request) {
		tx := store.DB().MustBegin()
		if err := errors.Join(testenv.ErrorOf(store.Enlist(r.Context(), tx)), tx.Commit()); err != nil {
			t.Error(err)
		}
	})

	page := consolePageOf(t, store, lostresponse.Key)
	if strings.Count(page, `type="radio"`) != 1 || !strings.Contains(page, `value="response" required checked`) {
		t.Errorf("got %s, want one radio button that's selected", page)
	}
}

// consolePageOf searches the console for a key, as an operator who may change records, and returns
// the record's page.
func consolePageOf(t *testing.T, store *idemsql.Store, key string) string {
	t.Helper()
	pages, err := console.New(store, console.WithActions(func(*http.Request) (string, error) { return "ann", nil }))
	testenv.Must(t, err)
	get := func(link string) string {
		w := httptest.NewRecorder()
		pages.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "http://127.0.0.1/"+link, http.NoBody))
		return html.UnescapeString(w.Body.String())
	}
	return get(regexp.MustCompile(`record\?[^"]+`).FindString(get("records?key=" + key)))
}
