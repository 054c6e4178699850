package gateway

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// Serve answers requests until ctx ends. Then it accepts no new requests, waits up to c.Drain for
// the running ones, and returns. It returns an error if an address is already in use, or if
// requests did not finish in time.
func (g *Gateway) Serve(ctx context.Context, c Config, logger *slog.Logger) error {
	var listen net.ListenConfig
	front, err := listen.Listen(ctx, "tcp", c.Listen)
	if err != nil {
		return err
	}
	back, err := listen.Listen(ctx, "tcp", c.Admin)
	if err != nil {
		return errors.Join(err, front.Close())
	}
	var draining atomic.Bool
	service := newServer(g, logger)
	admin := newServer(g.admin(&draining), logger)
	failed := make(chan error, 2)
	go func() { failed <- service.Serve(front) }()
	go func() { failed <- admin.Serve(back) }()
	logger.Info("listening", "address", front.Addr().String(), "admin", back.Addr().String(), "upstream", withoutSecrets(c.Upstream))
	select {
	case err = <-failed:
	case <-ctx.Done():
		draining.Store(true)
		logger.Info("shutting down", "within", c.Drain)
		bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.Drain)
		defer cancel()
		if err = service.Shutdown(bounded); err != nil {
			err = errors.New("requests were still running: at-least-once requests can be repeated after their lease; the others have an unknown outcome")
		}
		err = errors.Join(err, g.drain(bounded))
	}
	_ = service.Close()
	_ = admin.Close()
	return err
}

// drain waits until the outcomes of all requests are stored.
func (g *Gateway) drain(ctx context.Context) (err error) {
	for _, op := range g.ops {
		err = errors.Join(err, op.Drain(ctx))
	}
	return err
}

func newServer(h http.Handler, logger *slog.Logger) *http.Server {
	return &http.Server{
		Handler:           h,
		ReadHeaderTimeout: 10 * time.Second,
		IdleTimeout:       2 * time.Minute,
		ErrorLog:          slog.NewLogLogger(logger.Handler(), slog.LevelWarn),
	}
}

// admin returns the handler for the admin address. /healthz succeeds while the process runs.
// /readyz succeeds while the gateway accepts requests and its store answers.
func (g *Gateway) admin(draining *atomic.Bool) http.Handler {
	mux := http.NewServeMux()
	mux.Handle("GET /metrics", g.metrics)
	if g.console != nil {
		mux.Handle("/console/", g.console)
	}
	mux.HandleFunc("GET /healthz", func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "ok\n") })
	mux.HandleFunc("GET /readyz", func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
		defer cancel()
		switch {
		case draining.Load():
			http.Error(w, "shutting down", http.StatusServiceUnavailable)
		case g.Verify(ctx) != nil:
			http.Error(w, "the store does not answer", http.StatusServiceUnavailable)
		default:
			_, _ = io.WriteString(w, "ok\n")
		}
	})
	return mux
}
