package idemclient_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)

func TestRequestWithARandomKeyIsRefused(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		var charges, hazards atomic.Int64
		bank := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { charges.Add(1) }))
		t.Cleanup(bank.Close)
		transport, err := idemclient.NewTransport(bank.Client().Transport)
		testenv.Must(t, err)
		charge := func(ctx context.Context) error {
			r, err := http.NewRequestWithContext(ctx, http.MethodPost, bank.URL, http.NoBody)
			testenv.Must(t, err)
			res, err := (&http.Client{Transport: transport}).Do(r)
			if err != nil {
				return err
			}
			return res.Body.Close()
		}

		store, err := idemmemory.New()
		testenv.Must(t, err)
		count := idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
			if n.Kind == idem.NoticeHazard {
				hazards.Add(1)
			}
		}})
		payments, err := idem.New("payments", store, g, count, idem.WithLogger(slog.New(slog.DiscardHandler)))
		testenv.Must(t, err)

		err = idem.Do(t.Context(), "order-7", charge, idem.On(payments))
		if g == idem.AtMostOnce {
			testenv.Must(t, err)
			continue
		}
		if !errors.Is(err, idem.ErrConfig) || !strings.Contains(err.Error(), "ContextWithPurpose") {
			t.Errorf("%v: got %v, want ErrConfig that names ContextWithPurpose", g, err)
		}
		if charges.Load() != 0 || hazards.Load() != 1 {
			t.Errorf("%v: got %d charges and %d hazards, want 0 and 1", g, charges.Load(), hazards.Load())
		}

		corrected := func(ctx context.Context) error { return charge(idem.ContextWithPurpose(ctx, "charge")) }
		if err := idem.Do(t.Context(), "order-7", corrected, idem.On(payments)); err != nil || charges.Load() != 1 {
			t.Errorf("%v: the corrected program got %v and %d charges, want one charge", g, err, charges.Load())
		}
	}
}
