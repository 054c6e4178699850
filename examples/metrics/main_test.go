package main

import (
	"log"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/idem-go/idem/internal/testenv"
)

func TestPaymentsLogNoWarning(t *testing.T) { //nolint:paralleltest // it redirects the default logger
	defer log.SetOutput(log.Writer())
	log.SetOutput(testenv.Quiet(t))
	telemetry, err := export(prometheus.NewRegistry())
	testenv.Must(t, err)
	payments, err := newPayments(telemetry)
	testenv.Must(t, err)

	for range 2 {
		testenv.Must(t, pay(t.Context(), payments, "pay-1"))
	}
}
