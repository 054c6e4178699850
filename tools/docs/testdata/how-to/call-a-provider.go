package guide

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/transports/idemhttp"
)

type Order struct{ Amount int }

var (
	store        driver.Driver
	mux          *http.ServeMux
	customerOf   func(*http.Request) (string, error)
	authenticate func(http.Handler) http.Handler
)

var (
	ctx   context.Context
	order Order
	bank  struct {
		Charge         func(ctx context.Context, key string, order Order) (string, error)
		WhatHappenedTo func(context.Context, string) (idem.Outcome, error)
	}
	ErrDeclined, ErrInvalidCard, errNotSent error

	provider struct {
		Charge func(ctx context.Context, key string, cents int) (string, error)
	}
)

var (
	reconcile, delay idem.Option
	key              idem.KeyFunc[Order]
	build            func(*idemtest.Process) idemtest.Call
	payOut           func(context.Context, Order) (string, error)
)
