package consoletests_test

import (
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/allstores"
	"github.com/idem-go/idem/internal/testenv/lostresponse"
	"github.com/idem-go/idem/internal/testenv/stores"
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

	p := pageOf(t, open(t, store, console.WithActions(ann)), lostresponse.Key)
	if !p.says("a retry receives outcome_unknown") || !p.says("What happened?") || p.says("Duplicates receive the outcome") {
		t.Errorf("got %s, want what a retry receives, and a form for the outcome", p.body)
	}
	if strings.Contains(p.body, " checked") {
		t.Errorf("got %s, want no choice made for the operator", p.body)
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

	p := pageOf(t, open(t, store, console.WithActions(ann)), lostresponse.Key)
	if strings.Count(p.body, `type="radio"`) != 1 || !p.says(`value="response" required checked`) {
		t.Errorf("got %s, want one radio button that's selected", p.body)
	}
}
