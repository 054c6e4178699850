package idemhttp_test

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestFirstFailureOfAKeyIsRetriedAfterASecondWhateverOtherKeysDo(t *testing.T) {
	t.Parallel()
	v := onMemory.Serve(t)
	v.Handler = idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return context.DeadlineExceeded }).ServeHTTP
	for range 5 {
		v.Send(rules.Request{Key: "other"})
	}
	if got := v.Send(rules.Request{Key: "k"}).Header.Get("Retry-After"); got != "1" {
		t.Errorf("got Retry-After %q, want 1", got)
	}
}

func TestDeclineIsNotRenderedWhileItsRefundIsUnfinished(t *testing.T) {
	t.Parallel()
	errDeclined := errors.New("declined")
	op := stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce, idem.ReplayableSentinel("declined", errDeclined))
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithFailureRenderer(func(w http.ResponseWriter, _ *http.Request, _ error) {
		w.WriteHeader(http.StatusPaymentRequired)
	}))
	testenv.Must(t, err)

	refunds := []error{context.DeadlineExceeded, context.DeadlineExceeded, nil}
	order := protect(idemhttp.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) error {
		_, declined := idem.Step(r.Context(), "book", func(context.Context) (int, error) { return 0, errDeclined })
		_, err := idem.Step(r.Context(), "refund", func(context.Context) (_ int, err error) {
			err, refunds = refunds[0], refunds[1:]
			return 0, err
		})
		return errors.Join(declined, err)
	}))

	var got []int
	for range 4 {
		r, w := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/orders", nil), httptest.NewRecorder()
		r.Header.Set(idemhttp.DefaultKeyHeader, "k")
		order.ServeHTTP(w, r)
		got = append(got, w.Code)
	}
	if want := []int{500, 500, 402, 402}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
