package guide

import (
	"context"
	"database/sql"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

type Shipment struct{ OrderID, Address string }

var (
	db          *sql.DB
	ctx         context.Context
	store       driver.Driver
	bookCourier func(context.Context, Shipment) (string, error)
)
