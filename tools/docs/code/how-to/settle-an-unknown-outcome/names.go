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
)

var (
	ctx       context.Context
	transfers *idem.Operation
	store     driver.Driver
	mux       *http.ServeMux
	login     func(http.Handler) http.Handler
	bank      struct {
		WhatHappenedTo func(context.Context, string) (idem.Outcome, error)
	}
)
