package guide

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

type (
	Transfer struct{ ID string }
	Order    struct{ ID string }
)

var (
	db     *sql.DB
	ctx    context.Context
	store  driver.Driver
	pay    func(context.Context, Order) (string, error)
	broker struct {
		Send func(context.Context, string, Transfer) error
	}
)
