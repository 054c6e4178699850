//go:build snippets

package guide

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/transports/idemhttp"
)

var (
	ctx       context.Context
	transfers *idem.Operation
	store     driver.Driver
	mux       *http.ServeMux
	login     func(http.Handler) http.Handler
	bank      struct {
		WhatHappenedTo func(context.Context, string) (idem.Outcome, error)
		Pay            func(ctx context.Context, reference string, cents int) (string, error)
	}

	payouts, payments   *idem.Operation
	createdAt           func(context.Context, idem.UnknownOutcome) (time.Time, error)
	updateRow           func(context.Context, idem.UnknownOutcome, Payment) error
	export              Export
	u                   idem.UnknownOutcome
	body                []byte
	reconcile, delay    idem.Option
	key                 idem.KeyFunc[Payout]
	payOut              func(context.Context, Payout) (string, error)
	reserve, markAsPaid func(context.Context) (string, error)
)

type Payout struct{ Cents int }
