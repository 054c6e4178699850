// Storedfailures runs one saga for each of idem's exported errors, and prints the path that each takes. It was written for
// b1f3d32b, and must not be changed.
//
//	storedfailures interrupt|finish SQLITE-FILE
//
// With "interrupt", the first step fails permanently with the error, and the fallback then fails transiently, which leaves the
// saga unfinished. With "finish", every step that runs succeeds.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"os"

	_ "modernc.org/sqlite"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/codec"
	"github.com/idem-go/idem/codec/aead"
	"github.com/idem-go/idem/codec/zstd"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/stores"
)

var sentinels = []struct {
	name string
	err  error
}{
	{"idem.ErrInProgress", idem.ErrInProgress},
	{"idem.ErrOutcomeUnknown", idem.ErrOutcomeUnknown},
	{"idem.ErrMismatch", idem.ErrMismatch},
	{"idem.ErrKeyExpired", idem.ErrKeyExpired},
	{"idem.ErrResultOmitted", idem.ErrResultOmitted},
	{"idem.ErrUnreadable", idem.ErrUnreadable},
	{"idem.ErrLeaseLost", idem.ErrLeaseLost},
	{"idem.ErrStore", idem.ErrStore},
	{"idem.ErrInvalidKey", idem.ErrInvalidKey},
	{"idem.ErrConfig", idem.ErrConfig},
	{"codec.ErrUnsupportedType", codec.ErrUnsupportedType},
	{"aead.ErrOpen", aead.ErrOpen},
	{"zstd.ErrTooLarge", zstd.ErrTooLarge},
	{"driver.ErrLost", driver.ErrLost},
	{"driver.ErrConflict", driver.ErrConflict},
	{"driver.ErrUnknown", driver.ErrUnknown},
	{"driver.ErrCorrupt", driver.ErrCorrupt},
	{"driver.ErrNewerFormat", driver.ErrNewerFormat},
	{"driver.ErrTooLarge", driver.ErrTooLarge},
	{"driver.ErrBusy", driver.ErrBusy},
	{"driver.ErrNested", driver.ErrNested},
	{"driver.ErrUnfit", driver.ErrUnfit},
	{"driver.ErrInvalid", driver.ErrInvalid},
	{"driver.ErrCommitted", driver.ErrCommitted},
	{"stores.ErrUnknownScheme", stores.ErrUnknownScheme},
	{"idemtest.ErrOutage", idemtest.ErrOutage},
	{"faults.ErrInjected", faults.ErrInjected},
}

func main() {
	interrupt := os.Args[1] == "interrupt"
	ctx := context.Background()
	db, err := sql.Open("sqlite", os.Args[2])
	check(err)
	store, err := idemsql.Open(ctx, db)
	check(err)
	op, err := idem.New("payouts", store, idem.AtLeastOnce, idem.WithLogger(slog.New(slog.DiscardHandler)))
	check(err)

	for _, sentinel := range sentinels {
		runSaga(ctx, op, sentinel.name+" in fmt.Errorf", interrupt, fmt.Errorf("pay: %w", sentinel.err), sentinel.err)
		runSaga(ctx, op, sentinel.name+" in idem.Error", interrupt, &idem.Error{Reason: sentinel.err, Key: "nested"}, sentinel.err)
	}
	check(op.Drain(ctx))
}

// runSaga falls back to a second provider if the payment's error matches the sentinel, and prints the steps that ran.
func runSaga(ctx context.Context, op *idem.Operation, key string, interrupt bool, failure, sentinel error) {
	var ran []string
	step := func(ctx context.Context, name string, whenInterrupted error) error {
		_, err := idem.Step(ctx, name, func(context.Context) (bool, error) {
			ran = append(ran, name)
			if interrupt {
				return false, whenInterrupted
			}
			return true, nil
		})
		return err
	}

	err := idem.Do(ctx, key, func(ctx context.Context) error {
		err := step(ctx, "pay", idem.Permanent(failure))
		if errors.Is(err, sentinel) {
			return step(ctx, "fallback", idem.Transient(errors.New("timeout")))
		}
		return err
	}, idem.On(op))
	fmt.Printf("%s: ran %v, finished: %v\n", key, ran, err == nil)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
