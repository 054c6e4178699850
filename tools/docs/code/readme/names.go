//go:build snippets

package guide

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idempgx "github.com/idem-go/idem/drivers/pgx"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
)

type Order struct{ ID string }

var (
	ctx      context.Context
	payments *idem.Operation
	charge   func(context.Context) (string, error)

	pool         *pgxpool.Pool
	app          *gin.Engine
	authenticate gin.HandlerFunc
	book         func(*gin.Context, pgx.Tx)

	events        *idem.Operation
	order         Order
	orderID       func(Order) string
	publish       func(context.Context, Order) error
	dropFromCache func(context.Context)

	t           *testing.T
	store       *idempgx.Store
	newRouter   func(*idem.Operation) http.Handler
	emptyTables func(...string)
	wantRows    func(table string, n int) error
)
