package idemotel

import (
	"context"
	"errors"
	"fmt"
	"time"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/metric"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/bridge"
)

// backlogQueryTimeout limits how long a collection of the metrics waits for the store.
const backlogQueryTimeout = 5 * time.Second

// ObserveLater reports, for each job handler that [idem.Later] has added to op, how many jobs have no outcome yet and the
// age of the oldest. Each collection of the metrics asks the store, and takes time in proportion to the number of these
// jobs. All processes report the same numbers, so do not add them up. If the store does not answer, there are no values,
// and OpenTelemetry's error handler gets the reason.
//
// Unregister the result before you close the store.
func (t *Telemetry) ObserveLater(op *idem.Operation) (metric.Registration, error) { //nolint:ireturn // OpenTelemetry's own type
	if op == nil {
		return nil, errors.New("idemotel: ObserveLater needs an operation")
	}
	calls, err := t.meter.Int64ObservableGauge("idem.later.waiting", metric.WithUnit("{call}"),
		metric.WithDescription("Calls of idem.Later that have no outcome yet."))
	if err != nil {
		return nil, err
	}
	age, err := t.meter.Float64ObservableGauge("idem.later.age", metric.WithUnit("s"),
		metric.WithDescription("Time since the oldest of the waiting calls was stored."))
	if err != nil {
		return nil, err
	}

	return t.meter.RegisterCallback(func(ctx context.Context, o metric.Observer) error {
		ctx, cancel := context.WithTimeout(ctx, backlogQueryTimeout)
		defer cancel()

		backlogs, err := bridge.Of(op).Backlogs(ctx)
		for _, b := range backlogs {
			attributes := metric.WithAttributes(operationKey.String(string(op.Alias())), functionKey.String(b.Name))
			o.ObserveInt64(calls, int64(b.Calls), attributes)
			o.ObserveFloat64(age, b.Oldest.Seconds(), attributes)
		}
		if err != nil { // a returned error would make the reader drop all other metrics too
			otel.Handle(fmt.Errorf("idemotel: counting the jobs of idem.Later: %w", err))
		}
		return nil
	}, calls, age)
}
