//go:build snippets

package guide

import (
	"context"
	"time"

	"github.com/idem-go/idem"
)

var (
	ctx       context.Context
	transfers *idem.Operation
	bank      struct {
		WhatHappenedTo func(context.Context, string) (idem.Outcome, error)
	}
)
