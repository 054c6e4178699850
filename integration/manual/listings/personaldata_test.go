package listings_test

import (
	"bytes"
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/bubbledb"
	"github.com/idem-go/idem/transports/idemhttp"
)

type Shipment struct{ OrderID, Address string }

// isStored reports whether any column of idem's table contains the text.
func isStored(t *testing.T, db *sql.DB, text string) bool {
	t.Helper()
	rows, err := db.QueryContext(t.Context(), "SELECT * FROM idem_records") //nolint:unqueryvet // a column that is added later counts too
	testenv.Must(t, err)
	defer rows.Close()
	columns, err := rows.Columns()
	testenv.Must(t, err)

	values := make([]any, len(columns))
	for i := range values {
		values[i] = new([]byte)
	}
	for rows.Next() {
		testenv.Must(t, rows.Scan(values...))
		for _, value := range values {
			if bytes.Contains(*value.(*[]byte), []byte(text)) {
				return true
			}
		}
	}
	testenv.Must(t, rows.Err())
	return false
}

func TestAddressInTheInputIsStoredOnlyWhileItsCallIsPending(t *testing.T) {
	t.Parallel()
	wantListings(t, "erase-personal-data.md", "personaldata_test.go", `idem.New("shipping"`)
	synctest.Test(t, func(t *testing.T) {
		ctx, db, shipment := t.Context(), bubbledb.New(t), Shipment{OrderID: "order-7", Address: "1 Elm Street"}
		store, err := idemsql.Open(ctx, db)
		testenv.Must(t, err)
		bookCourier := func(ctx context.Context, s Shipment) (string, error) {
			if attempt, _ := idem.FromContext(ctx); attempt.Number() == 1 {
				return "", fmt.Errorf("booking a courier to %s: %w", s.Address, context.DeadlineExceeded)
			}
			return "tracking-1", nil
		}

		shipping, err := idem.New("shipping", store, idem.AtLeastOnce,
			idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(23*time.Hour),
			idem.WithoutErrorText())
		testenv.Must(t, err)
		key := idem.KeyOf(func(s Shipment) string { return s.OrderID })
		ship, err := idem.Wrap(shipping, "ship", key, bookCourier,
			idem.UntilDone(), idem.WithInputFingerprint("OrderID"))
		testenv.Must(t, err)

		for _, want := range []error{idem.ErrPending, nil} {
			wantError(t, testenv.ErrorOf(ship(ctx, shipment)), want)
			testenv.Must(t, shipping.Drain(ctx))
			if got := isStored(t, db, shipment.Address); got != (want != nil) {
				t.Errorf("after the error %v, the address is stored: %t", want, got)
			}
		}
	})
}

func TestSignupIsReplayedOnlyForItsPasswordAndWithoutItsCookie(t *testing.T) {
	t.Parallel()
	wantListings(t, "protect-signups.md", "personaldata_test.go", `idem.New("signups"`)
	synctest.Test(t, func(t *testing.T) {
		account, mux, secret := newAccount(t), http.NewServeMux(), []byte("sixteen or more random bytes")
		store := account.store
		signUp := func(w http.ResponseWriter, r *http.Request) {
			testenv.Must(t, testenv.ErrorOf(debit(r.Context(), "ann", -1)))
			w.Header().Set("Set-Cookie", "session=1")
			w.WriteHeader(http.StatusCreated)
		}

		signups, err := idem.New("signups", store, idem.ExactlyOnce,
			idem.WithRetention(24*time.Hour),
			idem.WithFingerprintKey(secret))
		testenv.Must(t, err)
		protect, err := idemhttp.New(signups, idemhttp.WithoutPrincipal())
		testenv.Must(t, err)
		mux.Handle("POST /signup", protect(http.HandlerFunc(signUp)))

		for _, request := range []struct {
			password, wantCookie string
			wantStatus           int
		}{
			{"right", "session=1", http.StatusCreated},
			{"right", "", http.StatusCreated},
			{"wrong", "", http.StatusUnprocessableEntity},
		} {
			body := strings.NewReader(`{"email":"ann@example.com","password":"` + request.password + `"}`)
			w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/signup", body)
			r.Header.Set("Idempotency-Key", "random-1")
			mux.ServeHTTP(w, r)
			wantStatus(t, w, request.wantStatus)
			if got := w.Header().Get("Set-Cookie"); got != request.wantCookie {
				t.Errorf("got the cookie %q, want %q", got, request.wantCookie)
			}
		}
		account.wantBalance(t, 1)
	})
}
