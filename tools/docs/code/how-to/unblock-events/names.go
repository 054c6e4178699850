//go:build snippets

package guide

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

type Transfer struct{ ID string }

var (
	ctx      context.Context
	store    driver.Driver
	events   *idem.Operation
	transfer Transfer
	announce func(context.Context, Transfer) error
)
