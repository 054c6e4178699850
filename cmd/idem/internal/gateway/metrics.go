package gateway

import (
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/idem-go/idem/idemotel"
)

// newMetrics returns the telemetry of a gateway, and a handler that serves its metrics to
// Prometheus. Each gateway has its own metrics.
func newMetrics() (*idemotel.Telemetry, http.Handler, error) {
	registry := prometheus.NewRegistry()
	reader, err := exporter.New(exporter.WithRegisterer(registry), exporter.WithoutScopeInfo(), exporter.WithoutTargetInfo())
	if err != nil {
		return nil, nil, err
	}
	telemetry, err := idemotel.New(idemotel.WithMeterProvider(metric.NewMeterProvider(metric.WithReader(reader))))
	return telemetry, promhttp.HandlerFor(registry, promhttp.HandlerOpts{}), err
}

// countUnknown reports the store's unknown outcomes in the metrics until stop is called. It does nothing if the interval is 0, or if
// no route is protected.
func (g *Gateway) countUnknown(interval time.Duration) (stop func(), err error) {
	if interval == 0 || len(g.ops) == 0 {
		return func() {}, nil
	}

	// All routes store their records under the same name, so any of their operations lists them all.
	gauges, err := g.telemetry.ObserveUnknown(g.ops[0].Operation, interval)
	if err != nil {
		return nil, err
	}
	return func() { _ = gauges.Unregister() }, nil
}
