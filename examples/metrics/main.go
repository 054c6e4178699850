// Command metrics runs payments, some of which are duplicates, and exports their metrics to
// Prometheus.
//
//	go run .                      # in this folder
//	curl localhost:9464/metrics
//
// This folder also contains Prometheus alerts (alerts.yaml) and a Grafana dashboard
// (dashboard.json), which work with any program that uses idemotel. See docs/how-to/operate.md#metrics.
package main

import (
	"context"
	"log"
	"math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"
	"github.com/prometheus/client_golang/prometheus/promhttp"
	exporter "go.opentelemetry.io/otel/exporters/prometheus"
	"go.opentelemetry.io/otel/sdk/metric"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/idemotel"
)

const address = "localhost:9464"

func main() {
	registry := newRegistry()
	telemetry, err := export(registry)
	if err != nil {
		log.Fatal(err)
	}
	payments, err := newPayments(telemetry)
	if err != nil {
		log.Fatal(err)
	}
	go takePayments(payments)

	http.Handle("/metrics", promhttp.HandlerFor(registry, promhttp.HandlerOpts{}))
	log.Printf("serving metrics at http://%s/metrics", address)
	server := http.Server{Addr: address, ReadHeaderTimeout: time.Second}
	log.Fatal(server.ListenAndServe())
}

// newRegistry returns a registry that exports the process's start time, which the alerts need to
// notice an event right after a restart.
func newRegistry() *prometheus.Registry {
	registry := prometheus.NewRegistry()
	registry.MustRegister(collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	return registry
}

// export returns a Telemetry that registers its metrics in the registry.
func export(registry prometheus.Registerer) (*idemotel.Telemetry, error) {
	reader, err := exporter.New(exporter.WithRegisterer(registry))
	if err != nil {
		return nil, err
	}
	return idemotel.New(idemotel.WithMeterProvider(metric.NewMeterProvider(metric.WithReader(reader))))
}

// newPayments returns an operation that reports its calls, and the requests to its store.
func newPayments(telemetry *idemotel.Telemetry) (*idem.Operation, error) {
	store, err := idemmemory.New()
	if err != nil {
		return nil, err
	}
	return idem.New("payments", telemetry.Store(store), idem.AtLeastOnce,
		idem.WithObserver(telemetry.Observer()), idem.WithOwner(idemotel.Owner))
}

// takePayments takes up to ten payments a second. About half of them are duplicates.
func takePayments(payments *idem.Operation) {
	for n := 2; ; n++ {
		key := "pay-" + strconv.Itoa(rand.IntN(n)) //nolint:gosec // the number is not secret
		if err := pay(context.Background(), payments, key); err != nil {
			log.Print(err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

func pay(ctx context.Context, payments *idem.Operation, key string) error {
	return idem.Do(ctx, key, func(context.Context) error {
		time.Sleep(rand.N(50 * time.Millisecond)) //nolint:gosec // the number is not secret
		return nil
	}, idem.On(payments))
}
