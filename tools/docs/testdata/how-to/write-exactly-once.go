package guide

import (
	"context"
	"database/sql"
	"net/http"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	"github.com/uptrace/bun"
	"gorm.io/gorm"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemhttp"
)

type Order struct{}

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

var (
	ctx         context.Context
	db          *sql.DB
	store       *idemsql.Store
	orders      *idem.Operation
	createOrder func(context.Context) (Order, error)
	pool        *pgxpool.Pool
	poolConfig  *pgxpool.Config
	queries     Queries
	customerOf  func(*http.Request) (string, error)
)
