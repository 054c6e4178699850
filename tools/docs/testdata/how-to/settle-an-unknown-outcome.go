package guide

import (
	"context"
	"io"
	"log"
	"time"

	"github.com/idem-go/idem"
)

var (
	ctx                context.Context
	transfers, payouts *idem.Operation
	file               io.Reader
	createdAt          func(context.Context, idem.UnknownOutcome) (time.Time, error)
	updateRow          func(context.Context, idem.UnknownOutcome, Payment) error
)

// These stand for the names in examples/settle/settle.go, which the reader copies.
type (
	Payment struct{}
	Export  struct{}
	Settler struct {
		Payouts   *idem.Operation
		CreatedAt func(context.Context, idem.UnknownOutcome) (time.Time, error)
		UpdateRow func(context.Context, idem.UnknownOutcome, Payment) error
	}
)

func ReadExport(io.Reader) (Export, error) { return Export{}, nil }

func (Settler) Settle(context.Context, Export) (map[string]int, error) { return nil, nil }
