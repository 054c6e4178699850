package enlist

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/crowd"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestLostResponseIsRebuiltOnlyIfThePaymentIsFound(t *testing.T) {
	t.Parallel()
	s := newSQLiteService(t)
	payments, err := idem.New("payments", s.store, idem.AtLeastOnce, idem.WithOwnTransaction())
	testenv.Must(t, err)
	protect, err := idemhttp.New(payments, idemhttp.WithPrincipal(customerOf), rebuildLostResponse(func(w http.ResponseWriter, r *http.Request) bool {
		var id int64
		if err := s.db.QueryRowContext(r.Context(), "SELECT id FROM payments").Scan(&id); err != nil {
			return false
		}
		w.WriteHeader(http.StatusCreated)
		fmt.Fprintf(w, `{"id":%d}`, id)
		return true
	}))
	testenv.Must(t, err)
	failsAfterCommit := protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		testenv.Must(t, testenv.ErrorOf(insertPayment(r.Context(), s.db, s.store, 500)))
		http.Error(w, "interrupted", http.StatusInternalServerError)
	}))
	wantResponse := func(status int, body string) {
		t.Helper()
		w := httptest.NewRecorder()
		failsAfterCommit.ServeHTTP(w, newRequest(t.Context(), "ann", "k-1", 500))
		if w.Code != status || !strings.Contains(w.Body.String(), body) {
			t.Errorf("got %d %s, want %d with %s", w.Code, w.Body, status, body)
		}
	}

	wantResponse(http.StatusInternalServerError, "interrupted")
	wantResponse(http.StatusCreated, `{"id":1}`)
	crowd.WantNumber(t, s.db, "SELECT count(*) FROM payments", 1)

	s.store.DB().MustExec("DELETE FROM payments")
	wantResponse(http.StatusConflict, "response_omitted")
}

func TestRebuiltResponseFollowsTheRules(t *testing.T) {
	t.Parallel()
	exploreWantingOneRow(t, func(p *idemtest.Process, s service) idemtest.Call {
		s.db = p.DB(s.db)
		payments, err := idem.New("payments", p.Store(), idem.AtLeastOnce, idem.WithOwnTransaction(), idem.WithRetention(7*24*time.Hour))
		p.Must(err)
		protect, err := idemhttp.New(payments, idemhttp.WithPrincipal(customerOf), rebuildLostResponse(func(w http.ResponseWriter, r *http.Request) bool {
			var id, amount int64
			if err := s.db.QueryRowContext(r.Context(), "SELECT id, amount FROM payments").Scan(&id, &amount); err != nil {
				return false
			}
			w.WriteHeader(http.StatusCreated)
			fmt.Fprintf(w, `{"id":%d,"amount":%d}`, id, amount)
			return true
		}))
		p.Must(err)
		return idemtest.HTTP(protect(http.HandlerFunc(s.pay)), newRequest(t.Context(), "ann", "k-1", 500))
	})
}
