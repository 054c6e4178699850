package shop

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
)

// refund is a handler that normally runs behind idem's middleware.
func refund(w http.ResponseWriter, r *http.Request) error {
	_, err := idem.Step(r.Context(), "refund", func(ctx context.Context) (string, error) {
		attempt, _ := idem.FromContext(ctx)
		return attempt.StepKey("provider"), nil
	})
	if err == nil {
		w.WriteHeader(http.StatusCreated)
	}
	return err
}

func TestRefundHandler(t *testing.T) {
	t.Parallel()
	store, err := idemmemory.New()
	if err != nil {
		t.Fatal(err)
	}
	refunds, err := idem.New("refunds", store, idem.AtLeastOnce)
	if err != nil {
		t.Fatal(err)
	}

	w := httptest.NewRecorder()
	err = idem.Do(t.Context(), t.Name(), func(ctx context.Context) error {
		return refund(w, httptest.NewRequestWithContext(ctx, http.MethodPost, "/refunds", http.NoBody))
	}, idem.On(refunds))
	if err != nil || w.Code != http.StatusCreated {
		t.Errorf("got %d and %v, want 201", w.Code, err)
	}
}
