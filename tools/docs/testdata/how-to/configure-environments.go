package guide

import (
	"context"
	"database/sql"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemconfig"
)

var (
	db          *sql.DB
	ctx         context.Context
	store       driver.Driver
	environment string
	ErrDeclined error
)
