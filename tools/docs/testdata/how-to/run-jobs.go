package guide

import (
	"context"
	"log"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

type Transfer struct{ ID string }

var (
	ctx    context.Context
	store  driver.Driver
	broker struct {
		Send func(context.Context, string, Transfer) error
	}
)
