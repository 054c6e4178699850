package classification_test

import (
	"database/sql"
	sqldriver "database/sql/driver"
	"fmt"
	"io"
	"net/url"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestLostConnectionIsTransientForEveryStore(t *testing.T) {
	t.Parallel()
	memory := stores.Memory(t)
	at, err := url.Parse(testenv.Backend(t, testenv.Redis))
	testenv.Must(t, err)
	redis, err := idemredis.New(dialRedis(t, at.Host))
	testenv.Must(t, err)
	sqlite, err := idemsql.Open(t.Context(), open(t, "sqlite", idemsql.SQLiteDSN(t.TempDir()+"/records.db")))
	testenv.Must(t, err)
	closed := open(t, "sqlite", ":memory:")
	testenv.Must(t, closed.Close())
	for where, store := range map[string]driver.Driver{"memory": memory, "Redis": redis, "SQLite": sqlite} {
		op := stores.Operation(t, "broken", store, idem.AtLeastOnce)
		for _, broken := range []error{
			sqldriver.ErrBadConn, sql.ErrConnDone, closed.PingContext(t.Context()), mysql.ErrInvalidConn, io.EOF, rueidis.ErrClosing,
		} {
			if countsAsFailure(t, op, fmt.Errorf("pay: %w", broken)) {
				t.Errorf("records in %s: the outage %q counts as the message's failure", where, broken)
			}
		}
	}
}
