//go:build snippets

package guide

import (
	"context"
	"database/sql"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

type Order struct{}

var (
	ctx         context.Context
	db          *sql.DB
	store       *idemsql.Store
	orders      *idem.Operation
	createOrder func(context.Context) (Order, error)
)
