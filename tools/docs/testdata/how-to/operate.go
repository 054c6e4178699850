package guide

import (
	"context"
	"log"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemotel"
)

var (
	ctx      context.Context
	store    driver.Driver
	payments *idem.Operation
	events   *idem.Operation
)
