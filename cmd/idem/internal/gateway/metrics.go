package gateway

import (
	"cmp"
	"net/http"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemotel"
)

// newMetrics returns a gateway's telemetry and the handler that serves it to Prometheus. It uses
// its own registry, so gateways in one process don't share metrics.
func newMetrics() (*idemotel.Telemetry, http.Handler, error) {
	registry := prometheus.NewRegistry()
	reader, err := exporter.New(exporter.WithRegisterer(registry), exporter.WithoutScopeInfo(), exporter.WithoutTargetInfo())
	if err != nil {
		return nil, nil, err
	}
	telemetry, err := idemotel.New(idemotel.WithMeterProvider(metric.NewMeterProvider(metric.WithReader(reader))))
	return telemetry, promhttp.HandlerFor(registry, promhttp.HandlerOpts{}), err
}

// countUnknown periodically counts the store's unknown outcomes for /metrics, until stop is called.
// If interval is 0, it does so only for at-most-once routes, where nothing else would reveal a request
// that a crash cut off.
func (g *Gateway) countUnknown(interval time.Duration) (stop func(), err error) {
	if slices.ContainsFunc(g.ops, func(op routeOperation) bool { return op.Guarantee() == idem.AtMostOnce }) {
		interval = cmp.Or(interval, DefaultCountUnknown)
	}
	if interval == 0 || len(g.ops) == 0 {
		return func() {}, nil
	}

	// All routes store their records under the same name, so any of their operations lists them
	// all.
	gauges, err := g.telemetry.ObserveUnknown(g.ops[0].Operation, interval)
	if err != nil {
		return nil, err
	}
	return func() { _ = gauges.Unregister() }, nil
}
