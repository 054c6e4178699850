package guide

import (
	"context"
	"database/sql"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
)

type service struct {
	db    *sql.DB
	store *idemsql.Store
}

func (service) pay(http.ResponseWriter, *http.Request) {}

var (
	t                     *testing.T
	db                    *sql.DB
	store                 *idemsql.Store
	emptyTables, paidOnce idemtest.Option

	build            func(*idemtest.Process) idemtest.Call
	openTestDatabase func(*testing.T) (*sql.DB, *idemsql.Store)
	routes           func(driver.Driver, http.HandlerFunc) (http.Handler, error)
	newRequest       func(ctx context.Context, details ...any) *http.Request
	withUnpaidOrder  func(*sql.DB) idemtest.Option
	refund           func(http.ResponseWriter, *http.Request) error
)

type simulatedProvider struct{ charge *idemtest.Effect }

type shop struct {
	db       *sql.DB
	client   simulatedProvider
	payments *idem.Operation
	pay      func()
}

func (*shop) setUp(context.Context, driver.Driver) error
func (*shop) handle(func()) http.HandlerFunc
