package guide

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemqueue"
	"github.com/idem-go/idem/transports/idemriver"
)

type Renewal struct{ Month, Customer string }

var (
	db          *sql.DB
	ctx         context.Context
	store       driver.Driver
	ErrDeclined error
	amountDue   func(context.Context, Renewal) (int64, error)
	ledger      *idem.Operation
	saveInvoice func(context.Context, *sqlx.Tx, Renewal, string, bool) error
	key         idem.KeyFunc[Renewal]
	renewOnce   func(context.Context, Renewal) (bool, error)
	provider    struct {
		Pay  func(context.Context, string, int64) (string, error)
		Find func(context.Context, string) (string, bool, error)
	}
	customers   []string
	zone        *time.Location
	mailInvoice func(customer string) func(context.Context) error
)
