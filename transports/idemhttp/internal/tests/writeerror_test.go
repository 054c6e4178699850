package tests_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestWriteErrorAsksForARetryUnlessNoneCanHelp(t *testing.T) {
	t.Parallel()
	const private = "card 4242"
	because := func(reason error) error { return &idem.Error{Reason: reason, Detail: private} }
	for want, err := range map[string]error{
		"503 pending 8":              &idem.Error{Reason: idem.ErrPending, RetryAfter: 8 * time.Second, Detail: private},
		"503 in_progress 1":          because(idem.ErrInProgress),
		"503 store_unavailable 1":    fmt.Errorf("pay: %w", because(idem.ErrStore)),
		"503 outcome_unknown 60":     &idem.Error{Reason: idem.ErrOutcomeUnknown, Final: true},
		"503 response_omitted 60":    because(idem.ErrResultOmitted),
		"503 response_unreadable 60": because(idem.ErrUnreadable),
		"503 key_expired 60":         because(idem.ErrKeyExpired),
		"503 misconfigured 60":       because(idem.ErrConfig),
		"503 interrupted 1":          errors.New(private),
		"400 key_invalid ":           because(idem.ErrInvalidKey),
		"400 input_invalid ":         &idem.Error{Reason: idem.ErrConfig, Detail: private, Err: idem.ErrInvalidInput},
		"404 no_record ":             because(idem.ErrNoRecord),
		"422 key_reused ":            because(idem.ErrMismatch),
		"500 failed ":                &idem.ReplayedError{Message: private},
	} {
		w := httptest.NewRecorder()
		idemhttp.WriteError(w, httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/pay", http.NoBody), err)

		var problem idemhttp.Problem
		testenv.Must(t, json.Unmarshal(w.Body.Bytes(), &problem))
		got := fmt.Sprintf("%d %s %s", w.Code, problem.Code, w.Header().Get("Retry-After"))
		if got != want || strings.Contains(w.Body.String(), private) {
			t.Errorf("%v: got %q with the body %s, want %q without the error's message", err, got, w.Body, want)
		}
	}
}

func TestWriteErrorAnswersAStatusRequest(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		retention, age time.Duration
		key, want      string
	}{
		"never began":       {idem.RetainForever, 0, "order-8", "404 no_record "},
		"may have expired":  {48 * time.Hour, 0, "order-8", "503 outcome_unknown 1"},
		"pending":           {idem.RetainForever, 0, "order-7", "503 pending 1"},
		"still being asked": {idem.RetainForever, 48 * time.Hour, "order-7", "503 outcome_unknown 30"},
		"blank key":         {idem.RetainForever, 0, "", "400 key_invalid "},
	} {
		synctest.Test(t, func(t *testing.T) {
			payments, outage := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce, idem.WithRetention(test.retention)), errors.New("no reply")
			charge := func(ctx context.Context, _ string) (bool, error) {
				return idem.StepWithLookup(ctx, "charge", idem.Provider{KeyPurpose: "provider", SearchLag: time.Hour},
					func(context.Context, string) (bool, error) { return false, outage },
					func(context.Context, string) (bool, bool, error) { return false, false, outage })
			}
			pay, err := idem.Wrap(payments, "charge", idem.KeyOf(func(id string) string { return id }), charge, idem.UntilDone())
			testenv.Must(t, err)
			_, _ = pay(t.Context(), "order-7")
			time.Sleep(test.age)
			_, _ = pay(t.Context(), "order-7")

			w := httptest.NewRecorder()
			_, err = payments.ResultOf[bool](t.Context(), "charge", test.key)
			idemhttp.WriteError(w, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/payment", http.NoBody), err)

			var problem idemhttp.Problem
			testenv.Must(t, json.Unmarshal(w.Body.Bytes(), &problem))
			got := fmt.Sprintf("%d %s %s", w.Code, problem.Code, w.Header().Get("Retry-After"))
			if got != test.want || w.Header().Get("Cache-Control") != "no-store" {
				t.Errorf("%s: got %q and the headers %v, want %q, which isn't cached", name, got, w.Header(), test.want)
			}
		})
	}
}

func TestMiddlewareReportsANestedPendingCallAndStoresNothing(t *testing.T) {
	t.Parallel()
	store, reply := stores.Memory(t), errors.New("no reply")
	pay, err := idem.Wrap(stores.Operation(t, "payments", store, idem.AtLeastOnce), "charge", idem.KeyOf(func(id string) string { return id }),
		func(context.Context, string) (bool, error) { return true, reply }, idem.UntilDone())
	testenv.Must(t, err)
	protect, err := idemhttp.New(stores.Operation(t, "requests", store, idem.AtLeastOnce), idemhttp.WithoutPrincipal(), idemhttp.WithLogger(quiet))
	testenv.Must(t, err)
	handler := protect(idemhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
		return idem.Permanent(testenv.ErrorOf(pay(r.Context(), "order-7")))
	}))
	send := func() *httptest.ResponseRecorder {
		w, r := httptest.NewRecorder(), httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/pay", http.NoBody)
		r.Header.Set("Idempotency-Key", "k")
		handler.ServeHTTP(w, r)
		return w
	}

	if w := send(); w.Code != http.StatusServiceUnavailable || w.Header().Get("Retry-After") == "" || !strings.Contains(w.Body.String(), `"pending"`) {
		t.Errorf("got %d %s, want 503 pending with Retry-After", w.Code, w.Body)
	}
	reply = nil
	if w := send(); w.Code != http.StatusOK {
		t.Errorf("got %d %s for the retry, want 200", w.Code, w.Body)
	}
}
