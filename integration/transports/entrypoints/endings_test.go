package entrypoints_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	sdkmetric "go.opentelemetry.io/otel/sdk/metric"
	"go.opentelemetry.io/otel/sdk/metric/metricdata"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemotel"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// mode is a guarantee with a failure policy.
type mode struct {
	guarantee idem.Guarantee
	options   []idem.OperationOption
	holds     bool // a run without an outcome leaves that unknown
}

var modes = map[string]mode{
	"AtLeastOnce": {guarantee: idem.AtLeastOnce},
	"PolicyHold":  {guarantee: idem.AtLeastOnce, options: []idem.OperationOption{idem.WithFailurePolicy(idem.PolicyHold)}, holds: true},
	"AtMostOnce":  {guarantee: idem.AtMostOnce, holds: true},
	"ExactlyOnce": {guarantee: idem.ExactlyOnce},
}

// ending is a way in which the first run of a key ends. Later runs succeed.
type ending struct {
	answers   bool // the run has an answer, which may be stored
	permanent bool // that answer is a failure
	leased    bool // the ending needs a lease, which then lasts only a moment
	run       func(ctx context.Context, t *testing.T) error
}

var errTimeout = fmt.Errorf("charge: %w", context.DeadlineExceeded)

func returning(err error) func(context.Context, *testing.T) error {
	return func(context.Context, *testing.T) error { return err }
}

const undeclared = "undeclared error"

var endings = map[string]ending{
	"success":         {answers: true, run: returning(nil)},
	"declined":        {answers: true, permanent: true, run: returning(errDeclined)},
	undeclared:        {run: returning(errors.New("out of stock"))},
	"transient error": {run: returning(idem.Transient(errors.New("the provider is down")))},
	"timeout":         {run: returning(errTimeout)},
	"panic":           {run: func(context.Context, *testing.T) error { panic("a bug") }},
	"lost lease": {leased: true, run: func(ctx context.Context, _ *testing.T) error {
		<-ctx.Done()
		return ctx.Err()
	}},
	"finished steps": {run: func(ctx context.Context, _ *testing.T) error {
		_, err := idem.Step(ctx, "reserve", func(context.Context) (bool, error) { return true, nil })
		return errors.Join(err, errTimeout)
	}},
	"nested unknown outcome": {run: func(ctx context.Context, t *testing.T) error {
		t.Helper()
		charges := idem.On(stores.Operation(t, "charges", stores.Memory(t), idem.AtMostOnce, idem.WithLogger(quiet)))
		charge := func(context.Context) error { return errTimeout }
		_ = idem.Do(ctx, "charge", charge, charges)
		return idem.Do(ctx, "charge", charge, charges)
	}},
}

// cell is one request, with a way to its handler and a way to end.
type cell struct {
	mode   mode
	client client
	ending ending
}

// eachCell runs a subtest for each combination.
func eachCell(t *testing.T, test func(t *testing.T, endingName string, c cell)) {
	t.Helper()
	for modeName, m := range modes {
		for clientName, send := range clients {
			for endingName, e := range endings {
				if e.leased && m.guarantee == idem.ExactlyOnce {
					continue
				}
				t.Run(modeName+"/"+clientName+"/"+endingName, func(t *testing.T) {
					t.Parallel()
					test(t, endingName, cell{mode: m, client: send, ending: e})
				})
			}
		}
	}
}

// observation is all that can be seen of a request before its retry, and the answer to that retry.
type observation struct {
	first      reply
	record     driver.Record // zero: there is none
	listed     admin.Status  // empty: "idem list" does not show the key
	log        []logLine
	notices    map[string]int64 // by the attribute idem.notice
	errorTypes []string         // of the calls

	retry    reply
	ranAgain bool
}

type logLine struct {
	Level     string `json:"level"`
	Msg       string `json:"msg"`
	Operation string `json:"operation"`
	Key       string `json:"key"`
	Fence     int64  `json:"fence"`
	Error     string `json:"error"`
}

// play sends the request, looks at its traces, and lets another process handle its retry.
func (c cell) play(t *testing.T) (seen observation) {
	t.Helper()
	var store driver.Driver = stores.Memory(t)
	if c.mode.guarantee == idem.ExactlyOnce {
		store = allstores.Open(t, testenv.SQLite)
	}
	operation := func(opts ...idem.OperationOption) *idem.Operation {
		return stores.Operation(t, "orders", store, c.mode.guarantee, slices.Concat(c.mode.options, opts)...)
	}

	var log testenv.Log
	metrics := sdkmetric.NewManualReader()
	telemetry, err := idemotel.New(idemotel.WithMeterProvider(sdkmetric.NewMeterProvider(sdkmetric.WithReader(metrics))))
	testenv.Must(t, err)
	opts := []idem.OperationOption{idem.WithLogger(slog.New(slog.NewJSONHandler(&log, nil))), idem.WithObserver(telemetry.Observer())}
	if c.ending.leased {
		opts = append(opts, idem.WithLeaseTTL(time.Millisecond), idem.WithMaxLease(time.Millisecond))
	}

	first := operation(opts...)
	seen.first = c.client(t, first, func(ctx context.Context) error {
		idemsql.Tx(ctx) // otherwise idem reports an unused transaction
		return c.ending.run(ctx, t)
	})
	testenv.Must(t, first.Drain(t.Context()))
	seen.record, seen.listed = recordIn(t, store)
	seen.log = parse(t, &log)
	seen.notices, seen.errorTypes = collect(t, metrics)

	var ranAgain atomic.Bool
	seen.retry = c.client(t, operation(idem.WithLogger(quiet)), func(context.Context) error {
		ranAgain.Store(true)
		return nil
	})
	seen.ranAgain = ranAgain.Load()
	return seen
}

// recordIn returns the record of the request as the driver has it, and its status in "idem list".
func recordIn(t *testing.T, store driver.Driver) (record driver.Record, listed admin.Status) {
	t.Helper()
	lister, _ := driver.As[driver.Lister](store)
	all, err := lister.List(t.Context(), driver.ListParams{Limit: 100})
	testenv.Must(t, err)
	if i := slices.IndexFunc(all.Records, func(r driver.Record) bool { return r.Key.ID == key }); i >= 0 {
		record = all.Records[i]
	}

	page, err := admin.New(store, nil).List(t.Context(), admin.ListParams{Key: key})
	testenv.Must(t, err)
	if len(page.Records) > 0 {
		listed = page.Records[0].Status
	}
	return record, listed
}

func collect(t *testing.T, reader sdkmetric.Reader) (notices map[string]int64, errorTypes []string) {
	t.Helper()
	var all metricdata.ResourceMetrics
	testenv.Must(t, reader.Collect(t.Context(), &all))

	notices = map[string]int64{}
	for _, m := range all.ScopeMetrics[0].Metrics {
		switch data := m.Data.(type) {
		case metricdata.Sum[int64]:
			for _, point := range data.DataPoints {
				kind, _ := point.Attributes.Value("idem.notice")
				notices[kind.AsString()] += point.Value
			}
		case metricdata.Histogram[float64]:
			for _, point := range data.DataPoints {
				if errorType, failed := point.Attributes.Value("error.type"); failed {
					errorTypes = append(errorTypes, errorType.AsString())
				}
			}
		}
	}
	return notices, errorTypes
}

func parse(t *testing.T, log *testenv.Log) (lines []logLine) {
	t.Helper()
	for _, text := range log.Lines() {
		var line logLine
		testenv.Must(t, json.Unmarshal([]byte(text), &line))
		lines = append(lines, line)
	}
	return lines
}
