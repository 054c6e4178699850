package gateway

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/idem-go/idem/driver"
)

// newAdminHandler returns the handler for the admin address. /healthz succeeds while the process runs.
// /readyz succeeds while the gateway accepts requests and its store responds.
func (g *Gateway) newAdminHandler(c Config, logger *slog.Logger) http.Handler {
	ready := &readinessCheck{timeout: max(c.StoreTimeout, DefaultStoreTimeout), logger: logger}
	if len(g.ops) > 0 { // without a protected route, no request needs the store
		ready.store, _ = driver.As[driver.Inspector](g.store)
	}

	mux := http.NewServeMux()
	mux.Handle("GET /metrics", g.metrics)
	if g.console != nil {
		mux.Handle("/console/", g.console)
	}
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok\n") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case g.draining.Err() != nil:
			http.Error(w, "shutting down", http.StatusServiceUnavailable)
		case !ready.storeAnswers(r.Context()):
			http.Error(w, "store unavailable", http.StatusServiceUnavailable)
		default:
			_, _ = io.WriteString(w, "ok\n")
		}
	})
	return mux
}

// readinessCheck checks whether the store responds, and logs when that changes. It does not check the store's settings: all
// gateways would fail at the same moment, although the store serves their requests.
type readinessCheck struct {
	store   driver.Inspector // nil: the store is not checked
	timeout time.Duration
	logger  *slog.Logger
	failing atomic.Bool
}

// storeAnswers reports whether the store responds. It reads one key that has no record.
func (r *readinessCheck) storeAnswers(ctx context.Context) bool {
	if r.store == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), r.timeout) // a cancelled probe says nothing about the store
	defer cancel()
	_, err := r.store.Inspect(ctx, driver.InspectParams{Key: driver.Key{Scope: "readyz", ID: "readyz"}})

	failedBefore := r.failing.Swap(err != nil)
	switch {
	case err != nil && !failedBefore:
		r.logger.Warn("not ready: store unavailable", "error", err)
	case err == nil && failedBefore:
		r.logger.Info("ready: store available again")
	}
	return err == nil
}
