//go:build snippets

package guide

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

type PaymentDeclined struct{}

func (*PaymentDeclined) Error() string

var (
	ctx                 context.Context
	store               driver.Driver
	payments, transfers *idem.Operation
	ErrFrozen           error
	bank                struct {
		WhatHappenedTo func(context.Context, string) (idem.Outcome, error)
	}
)
