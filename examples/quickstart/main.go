// Command quickstart reads orders from a file and charges each one. The guarantee you choose
// determines how it handles duplicates and crashes.
//
//	go run ./examples/quickstart                              # charges 200 orders, some of which are sent twice
//	go run ./examples/quickstart                              # charges nothing, and replays every outcome
//	go run ./examples/quickstart -reset -crash-after 100      # kills itself in the middle of a charge
//	go run ./examples/quickstart                              # shows what happens after the crash
//	go run ./examples/quickstart -guarantee exactly-once ...  # uses another guarantee
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/jmoiron/sqlx"
	_ "modernc.org/sqlite"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

// lease is short, so that the run after a crash does not have to wait long for the killed process's
// lease to expire.
const lease = 2 * time.Second

var guarantees = map[string]idem.Guarantee{
	"at-least-once": idem.AtLeastOnce,
	"at-most-once":  idem.AtMostOnce,
	"exactly-once":  idem.ExactlyOnce,
}

func main() {
	if err := run(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, "quickstart:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) (err error) {
	file := flag.String("orders", "", "a `file` with one JSON order per line (default: 200 built-in orders)")
	dir := flag.String("dir", "quickstart-data", "the `folder` for the database and the list of charges")
	name := flag.String("guarantee", "at-least-once", "at-least-once, at-most-once, or exactly-once")
	crash := flag.Int("crash-after", 0, "kill the process during the `n`th charge, after the money is taken and before the outcome is recorded")
	reset := flag.Bool("reset", false, "delete the database and the list of charges first")
	verbose := flag.Bool("v", false, "print a line for each order")
	flag.Parse()
	guarantee, ok := guarantees[*name]
	if !ok {
		return fmt.Errorf("invalid -guarantee %q; must be at-least-once, at-most-once, or exactly-once", *name)
	}
	orders, err := readOrders(*file)
	if err != nil {
		return err
	}
	base := filepath.Join(*dir, *name)
	if err := prepare(base, *reset); err != nil {
		return err
	}
	db, err := sqlx.Open("sqlite", idemsql.SQLiteDSN(base+".db"))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	charges, err := openCharges(ctx, db, base+".ledger", guarantee, *crash)
	if err != nil {
		return err
	}
	op, err := newOperation(ctx, db, guarantee)
	if err != nil {
		return err
	}
	err = takeAll(ctx, op, charges, orders, *verbose)
	// If the database was slow, some outcomes may not be stored yet.
	bounded, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	return errors.Join(err, op.Drain(bounded))
}

// newOperation returns the operation that protects the charges.
func newOperation(ctx context.Context, db *sqlx.DB, guarantee idem.Guarantee) (*idem.Operation, error) {
	store, err := idemsql.Open(ctx, db)
	if err != nil {
		return nil, err
	}
	opts := []idem.OperationOption{idem.WithWait(2 * lease)}
	if guarantee != idem.ExactlyOnce { // an ExactlyOnce operation has no lease: its transaction ends with the process
		opts = append(opts, idem.WithLeaseTTL(lease))
	}
	op, err := idem.New("charges", store, guarantee, opts...)
	if err != nil {
		return nil, err
	}
	return op, op.Verify(ctx)
}

// prepare creates the folder. If reset is true, it first deletes the files of earlier runs.
func prepare(base string, reset bool) error {
	if reset {
		for _, suffix := range []string{".db", ".db-wal", ".db-shm", ".ledger"} {
			if err := os.Remove(base + suffix); err != nil && !errors.Is(err, os.ErrNotExist) {
				return err
			}
		}
	}
	return os.MkdirAll(filepath.Dir(base), 0o750)
}

// takeAll charges the orders one at a time and prints what happened.
func takeAll(ctx context.Context, op *idem.Operation, c *charges, orders []order, verbose bool) error {
	p := newProgress(os.Stdout, len(orders), verbose)
	for _, o := range orders {
		p.begin(o)
		res, err := idem.ExecuteResult(ctx, o.ID, func(ctx context.Context) (receipt, error) {
			return c.charge(ctx, o)
		}, idem.On(op), idem.WithFingerprint(o))
		p.end(o, res, err)
	}
	p.summary()
	if err := c.report(ctx, os.Stdout, orders); err != nil {
		return err
	}
	fmt.Print(whatNext)
	return nil
}

const whatNext = `
Try next:
  the same command again     nothing is charged; every outcome is replayed
  -reset -crash-after 100    crash during a charge, then run again without these two flags
  -guarantee exactly-once    repeat the crash under this guarantee, or under at-most-once
  -v                         print a line for each order
`
