package classification_test

import (
	"errors"
	"testing"

	"github.com/go-sql-driver/mysql"
	"github.com/lib/pq"
)

// A shared server can't be made to fail in these ways, so the test builds the errors that the
// clients return.
func TestOutagesThatOnlyTheirMessageIdentifies(t *testing.T) {
	t.Parallel()
	table{
		"no process for a session": {errors.New("pq: server error: could not fork new process for connection: Cannot allocate memory"), transient},
		"no primary":               {errors.New("server is in hot standby mode"), transient},
		"full tmpdir":              {&mysql.MySQLError{Number: 3, Message: "Error writing file 'MLfd=34' (OS errno 28)"}, transient},

		"SIGNAL with the same number": {&mysql.MySQLError{Number: 3, Message: "insufficient funds"}, domain},
		"wrong sslmode":               {pq.ErrSSLNotSupported, domain},
		"application's own session":   {errors.New("session is read-only"), domain},
	}.check(t)
}
