package guide

import (
	"context"
	"database/sql"
	"log"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

type Transfer struct{ ID string }

var (
	db     *sql.DB
	ctx    context.Context
	store  driver.Driver
	broker struct {
		Send func(context.Context, string, Transfer) error
	}
)
