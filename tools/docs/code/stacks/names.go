//go:build snippets

package guide

import (
	"context"
	"database/sql"

	"entgo.io/ent/dialect"
	entsql "entgo.io/ent/dialect/sql"
	"github.com/gin-gonic/gin"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"gorm.io/gorm"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

var (
	ctx          context.Context
	payments     *idem.Operation
	store        *idemsql.Store
	ErrDeclined  error
	app          *gin.Engine
	authenticate gin.HandlerFunc
	pool         *pgxpool.Pool
	poolConfig   *pgxpool.Config
	queries      Queries
	config       idemconfig.Config
	pay          func(context.Context) error
)

type Queries interface {
	WithTx(tx pgx.Tx) Queries
	CreateOrder(ctx context.Context) (int64, error)
}

type Manager struct {
	pool  *pgxpool.Pool
	store *idempgx.Store
}

type Conn interface {
	Begin(ctx context.Context) (pgx.Tx, error)
}
