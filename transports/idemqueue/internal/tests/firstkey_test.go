package tests_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemqueue"
)

type postgresError string

func (e postgresError) Error() string    { return "SQLSTATE " + string(e) }
func (e postgresError) SQLState() string { return string(e) }

func TestFirstKeyFallsBackOnlyIfItsLookupHadNoOutage(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lookupErr error
		want      idemqueue.Action
		wantRuns  int
	}{
		"timeout":           {context.DeadlineExceeded, idemqueue.Retry, 0},
		"network failure":   {&net.OpError{Op: "dial", Err: io.EOF}, idemqueue.Retry, 0},
		"full pool":         {fmt.Errorf("look up: %w", errors.New("redis: connection pool timeout")), idemqueue.Retry, 0},
		"lost connection":   {driver.ErrBadConn, idemqueue.Retry, 0},
		"full server":       {postgresError("53300"), idemqueue.Retry, 0},
		"restarting server": {postgresError("57P03"), idemqueue.Retry, 0},
		"malformed ID":      {postgresError("22P02"), idemqueue.Ack, 1},
		"missing row":       {sql.ErrNoRows, idemqueue.Ack, 1},
		"truncated message": {io.ErrUnexpectedEOF, idemqueue.Ack, 1},
		"permanent timeout": {idem.Permanent(context.DeadlineExceeded), idemqueue.Ack, 1},
	} {
		runs := 0
		key := idemqueue.FirstKey(func(message) (string, error) { return "", c.lookupErr }, keyOf)
		handle, err := idemqueue.Handler(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), "charge", key,
			func(context.Context, message) error { runs++; return nil }, byCents)
		testenv.Must(t, err)
		if d := handle(t.Context(), message{Header: "k"}); d.Action != c.want || runs != c.wantRuns {
			t.Errorf("%s: got %+v after %d runs, want %v after %d", name, d, runs, c.want, c.wantRuns)
		}
	}
}
