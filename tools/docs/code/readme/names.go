//go:build snippets

package guide

import (
	"context"
	"database/sql"
	"errors"
	"testing"

	"github.com/jmoiron/sqlx"
	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/kvtest"
	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

type (
	Order        struct{ ID string }
	CardDeclined struct{ Code string }
)

func (*CardDeclined) Error() string

func charge(context.Context, Order) (string, error)
func sendMail(context.Context) error
func insertOrder(context.Context, *sqlx.Tx) (int64, error)
func newBackend(testing.TB) idemkv.Backend

var (
	ctx      context.Context
	store    driver.Driver
	order    Order
	mysqlDSN string
	db       *sql.DB
	client   rueidis.Client
)
