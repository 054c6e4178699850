package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

var errDeclined = idem.Permanent(errors.New("card declined"))

// charges makes the charges and counts them afterward. Under ExactlyOnce, a charge is a database
// row that's committed together with its key's record. Under the other guarantees, it's a line in a
// file, which can't be rolled back any more than a call to a payment provider can.
type charges struct {
	db     *sqlx.DB
	ledger *os.File // the file with the charges; nil: they are in the database
	crash  int      // the number of the charge in which the process kills itself; 0: none
	made   int
}

func openCharges(ctx context.Context, db *sqlx.DB, file string, g idem.Guarantee, crash int) (*charges, error) {
	c := &charges{db: db, crash: crash}
	if g == idem.ExactlyOnce {
		_, err := db.ExecContext(ctx, "CREATE TABLE IF NOT EXISTS charges (order_id TEXT NOT NULL, cents INTEGER NOT NULL)")
		return c, err
	}
	f, err := os.OpenFile(file, os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600) //nolint:gosec // the user chooses the folder
	c.ledger = f
	return c, err
}

// charge charges an order. It must not run twice for the same order.
func (c *charges) charge(ctx context.Context, o order) (receipt, error) {
	if o.Item == "poison" {
		return receipt{}, idem.Permanent(errDeclined) // duplicates get this answer too
	}
	if err := c.effect(ctx, o); err != nil {
		return receipt{}, err
	}
	if c.made++; c.made == c.crash {
		// This is the worst moment for a crash: the money is taken, and the outcome is not recorded
		// yet.
		return receipt{}, die()
	}
	return receipt{Charge: "ch-" + o.ID, Cents: o.Cents}, nil
}

// die kills the process without any cleanup, as kill -9 does.
func die() error {
	p, err := os.FindProcess(os.Getpid())
	if err != nil {
		return err
	}
	if err := p.Kill(); err != nil {
		return err
	}
	select {}
}

func (c *charges) effect(ctx context.Context, o order) error {
	if c.ledger != nil {
		_, err := fmt.Fprintln(c.ledger, o.ID, o.Cents)
		return err
	}
	tx, ok := idemsql.Tx(ctx)
	if !ok {
		return errors.New("no transaction")
	}
	_, err := tx.ExecContext(ctx, "INSERT INTO charges (order_id, cents) VALUES (?, ?)", o.ID, o.Cents)
	return err
}

// report prints how many times each order was really charged.
func (c *charges) report(ctx context.Context, w io.Writer, orders []order) error {
	times, err := c.count(ctx)
	if err != nil {
		return err
	}
	once, never := 0, 0
	seen := map[string]bool{}
	for _, o := range orders {
		if seen[o.ID] {
			continue
		}
		seen[o.ID] = true
		switch n := times[o.ID]; n {
		case 0:
			never++
		case 1:
			once++
		default:
			if _, err := fmt.Fprintf(w, "%s was charged %d times\n", o.ID, n); err != nil {
				return err
			}
		}
	}
	_, err = fmt.Fprintf(w, "of %d different orders: %d charged once, %d never, %d more than once\n",
		len(seen), once, never, len(seen)-once-never)
	return err
}

func (c *charges) count(ctx context.Context) (map[string]int, error) {
	times := map[string]int{}
	if c.ledger == nil {
		var ids []string
		err := c.db.SelectContext(ctx, &ids, "SELECT order_id FROM charges")
		for _, id := range ids {
			times[id]++
		}
		return times, err
	}
	if _, err := c.ledger.Seek(0, io.SeekStart); err != nil {
		return nil, err
	}
	for lines := bufio.NewScanner(c.ledger); lines.Scan(); {
		line := lines.Text()
		times[line[:max(strings.LastIndex(line, " "), 0)]]++ // the ID may contain spaces
	}
	return times, nil
}
