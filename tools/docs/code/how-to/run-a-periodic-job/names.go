//go:build snippets

package guide

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

var (
	ctx          context.Context
	store        driver.Driver
	sendInvoices func(context.Context) error
)
