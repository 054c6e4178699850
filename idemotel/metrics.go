package idemotel

import (
	"errors"
	"strings"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/idem-go/idem"
)

// The attributes of metrics and spans. idem.key, idem.attempt, idem.fence and idem.error are only
// for spans, because their cardinality is too high for metrics.
const (
	operationKey    = textKey("idem.operation")
	guaranteeKey    = textKey("idem.guarantee")
	outcomeKey      = textKey("idem.outcome")
	noticeKey       = textKey("idem.notice")
	functionKey     = textKey("idem.function")
	isJobKey        = attribute.Key("idem.job")
	storeKey        = textKey("idem.store")
	storeRequestKey = textKey("idem.request")

	idempotencyKeyKey = textKey("idem.key")
	attemptKey        = attribute.Key("idem.attempt")
	fenceKey          = attribute.Key("idem.fence")
	errorKey          = textKey("idem.error")
)

// durationBuckets has to cover a wide range, because an in-memory store responds in microseconds
// while a payment can take a minute.
var durationBuckets = metric.WithExplicitBucketBoundaries(0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 30, 60)

// instruments contains the metrics.
type instruments struct {
	callDuration    metric.Float64Histogram
	runDuration     metric.Float64Histogram
	requestDuration metric.Float64Histogram
	notices         metric.Int64Counter
}

func newInstruments(m metric.Meter) (i instruments, err error) {
	histogram := func(name, description string) metric.Float64Histogram {
		h, failed := m.Float64Histogram(name, metric.WithUnit("s"), metric.WithDescription(description), durationBuckets)
		err = errors.Join(err, failed)
		return h
	}
	i.callDuration = histogram("idem.call.duration", "Duration of calls, including time spent waiting.")
	i.runDuration = histogram("idem.function.duration", "Duration of function runs.")
	i.requestDuration = histogram("idem.store.duration", "Duration of store requests.")
	notices, failed := m.Int64Counter("idem.notices", metric.WithUnit("{notice}"),
		metric.WithDescription("Notable events during calls, such as a lost lease."))
	i.notices = notices
	return i, errors.Join(err, failed)
}

// callAttributes labels a measurement with the call's operation and guarantee, plus any additional
// attributes.
func callAttributes(info idem.Info, more ...attribute.KeyValue) metric.MeasurementOption {
	all := append([]attribute.KeyValue{
		operationKey.String(string(info.Operation)), guaranteeKey.String(info.Guarantee.String()),
	}, more...)
	return metric.WithAttributeSet(attribute.NewSet(all...))
}

// noticeName formats k as an attribute value, such as "lease_lost".
func noticeName(k idem.NoticeKind) string { return strings.ReplaceAll(k.String(), " ", "_") }
