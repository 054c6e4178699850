//go:build snippets

package guide

import (
	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

type PaymentDeclined struct{}

func (*PaymentDeclined) Error() string

var (
	store     driver.Driver
	payments  *idem.Operation
	ErrFrozen error
)
