//go:build snippets

package guide

import (
	"context"
	"log"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/transports/idemevent"
)

type Transfer struct{ ID string }

type OrderPaid struct {
	ID    string
	Order struct{ ID int64 }
}

var (
	ctx      context.Context
	store    driver.Driver
	events   *idem.Operation
	p        *idemtest.Process
	account  string
	transfer Transfer
	announce func(context.Context, Transfer) error
	cache    struct{ Drop func(context.Context, string) }
	broker   struct {
		Send func(context.Context, string, Transfer) error
	}
	event OrderPaid
	mail  func(context.Context, OrderPaid) error
	tell  func(context.Context, OrderPaid) error
)
