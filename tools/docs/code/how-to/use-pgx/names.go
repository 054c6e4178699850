//go:build snippets

package guide

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

type Queries interface {
	WithTx(tx pgx.Tx) Queries
	CreateOrder(ctx context.Context) (int64, error)
}

var (
	ctx        context.Context
	store      *idemsql.Store
	pool       *pgxpool.Pool
	poolConfig *pgxpool.Config
	queries    Queries
)
