package handler_test

import (
	"testing"

	"github.com/idem-go/idem"
	api "github.com/idem-go/idem/internal/api"
	"github.com/idem-go/idem/transports/internal/handler"
)

func TestErrorsReasonOutweighsItsDetails(t *testing.T) {
	t.Parallel()
	for _, e := range []*idem.Error{{Reason: idem.ErrStore, Final: true}, {Reason: idem.ErrStore, Err: api.ErrOnlyCommitted}} {
		if got := handler.RefusalFor(e).Reason; got != handler.StoreUnavailable {
			t.Errorf("%#v: got the reason %d, want StoreUnavailable", e, got)
		}
	}
}
