package guide

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

type Shipment struct{ OrderID, Address string }

var (
	store       driver.Driver
	bookCourier func(context.Context, Shipment) (string, error)
)
