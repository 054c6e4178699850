//go:build snippets

package guide

import (
	"context"
	"net/http"

	"github.com/gin-gonic/gin"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

var (
	ctx          context.Context
	payments     *idem.Operation
	pool         *pgxpool.Pool
	app          *gin.Engine
	authenticate gin.HandlerFunc
	book         func(*gin.Context, pgx.Tx)
	store        *idemsql.Store
)
