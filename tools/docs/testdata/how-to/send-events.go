package guide

import (
	"context"
	"log"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemtest"
)

type Transfer struct{ ID string }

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
)
