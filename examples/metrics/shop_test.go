package main

import (
	"context"
	"errors"
	"log/slog"
	"math"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/value"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

// shop is one process of a service that takes orders in steps, sends receipts as jobs, and forwards
// requests as the gateway does.
type shop struct {
	metrics *program
	stop    func()
	store   driver.Driver
	opts    []idem.OperationOption // for further operations
	debits  *debits                // nil until a test starts them

	order   func(context.Context, string) (string, error)
	receipt func(context.Context, string) error
	gateway *idem.Operation
	payouts *idem.Operation
	charges *idem.Operation
	isDown  *atomic.Bool // every service that the shop calls after a charge fails
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// startShop starts a process, which has counters of its own.
func startShop(t *testing.T, store driver.Driver, isDown *atomic.Bool, opts ...idem.OperationOption) *shop {
	t.Helper()
	s := &shop{metrics: &program{registry: prometheus.NewRegistry()}, isDown: isDown}
	startTime := prometheus.NewGauge(prometheus.GaugeOpts{Name: "process_start_time_seconds", Help: "When the simulated process started."})
	startTime.SetToCurrentTime()
	s.metrics.registry.MustRegister(startTime)
	telemetry, err := export(s.metrics.registry)
	noError(t, err)
	opts = append(opts, idem.WithObserver(telemetry.Observer()), idem.WithLogger(slog.New(slog.DiscardHandler)))
	s.store, s.opts, s.metrics.telemetry = store, opts, telemetry
	orders, err := idem.New("orders", store, idem.AtLeastOnce, opts...)
	noError(t, err)
	s.gateway, err = idem.New("gateway", store, idem.AtLeastOnce, opts...)
	noError(t, err)

	s.order, err = idem.Wrap(orders, "order", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (string, error) {
		if _, err := idem.Step(ctx, "charge", func(context.Context) (string, error) { return "charge-1", nil }); err != nil {
			return "", err
		}
		return idem.Step(ctx, "record", func(context.Context) (string, error) { return "row-1", s.failIfDown(errors.New("no such column")) })
	}, idem.Resumable())
	noError(t, err)
	s.receipt, err = idem.Later(orders, "receipt", idem.KeyOf(strings.Clone), func(context.Context, string) error {
		return s.failIfDown(errors.New("connection refused"))
	})
	noError(t, err)
	_, err = telemetry.ObserveLater(orders)
	noError(t, err)

	s.payouts, err = idem.New("payouts", unlistableStore{store, isDown}, idem.AtMostOnce, opts...)
	noError(t, err)
	unknownGauges, err := telemetry.ObserveUnknown(s.payouts, 5*time.Minute)
	noError(t, err)

	s.charges, err = idem.New("charges", store, idem.AtLeastOnce, append(opts, idem.WithRetention(30*24*time.Hour))...)
	noError(t, err)
	chargeGauges, err := telemetry.ObserveUnknown(s.charges, 5*time.Minute)
	noError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	var resuming sync.WaitGroup
	resuming.Go(func() {
		if err := orders.Resume(ctx); err != nil {
			t.Error(err)
		}
	})
	s.stop = func() {
		cancel()
		noError(t, errors.Join(unknownGauges.Unregister(), chargeGauges.Unregister()))
		resuming.Wait()
		noError(t, orders.Drain(t.Context()))
	}
	return s
}

// unlistableStore is a store that can't list its records during the shop's outage.
type unlistableStore struct {
	driver.Driver

	isDown *atomic.Bool
}

func (l unlistableStore) Unwrap() driver.Driver { return l.Driver }

func (l unlistableStore) List(ctx context.Context, p driver.ListParams) (driver.ListResult, error) {
	if l.isDown.Load() {
		return driver.ListResult{}, errors.New("connection refused")
	}
	store, _ := driver.As[driver.Lister](l.Driver)
	return store.List(ctx, p)
}

func (s *shop) failIfDown(err error) error {
	if s.isDown.Load() {
		return err
	}
	return nil
}

func (s *shop) forward(ctx context.Context, key string) {
	_ = idem.Do(ctx, key, func(context.Context) error { return s.failIfDown(unreachedError{}) }, idem.On(s.gateway))
}

// withStaleMarkers adds what Prometheus stores for the time series that were in the previous
// scrape, but are gone from this one.
func withStaleMarkers(scrape, previous model.Vector) model.Vector {
	present := map[model.Fingerprint]bool{}
	for _, sample := range scrape {
		present[sample.Metric.Fingerprint()] = true
	}
	for _, sample := range previous {
		if !present[sample.Metric.Fingerprint()] && !value.IsStaleNaN(float64(sample.Value)) {
			scrape = append(scrape, &model.Sample{Metric: sample.Metric, Value: model.SampleValue(math.Float64frombits(value.StaleNaN))})
		}
	}
	return scrape
}
