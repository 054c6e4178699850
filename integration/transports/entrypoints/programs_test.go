package entrypoints_test

import (
	"context"
	"crypto/rand"
	"errors"
	"log/slog"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

// program is the work of a handler, in a faulty and a right form.
type program struct {
	guarantee idem.Guarantee
	schedule  string // one that finds the mistake; empty: it is found without any fault
	finding   string
	options   []idemtest.Option
	build     func(p *idemtest.Process, faulty bool) work
}

// send makes an effect happen with a key that is the same in each run.
func send(ctx context.Context, e *idemtest.Effect) error {
	run, _ := idem.FromContext(ctx)
	return testenv.ErrorOf(e.Do(ctx, run.StepKey("effect")))
}

// sendUnless is like send, but sends a new key each time if faulty is true.
func sendUnless(faulty bool, e *idemtest.Effect) work {
	return func(ctx context.Context) error {
		if faulty {
			return testenv.ErrorOf(e.Do(ctx, rand.Text()))
		}
		return send(ctx, e)
	}
}

// later returns work that stores a call of fn with idem.Later.
func later(p *idemtest.Process, fn work) work {
	events := quietOperation(p, "events", idem.AtLeastOnce)
	p.Resume(events)
	announce, err := idem.Later(events, "announce", idem.KeyOf(itself), func(ctx context.Context, _ string) error { return fn(ctx) })
	p.Must(err)
	return func(ctx context.Context) error { return announce(ctx, key) }
}

// booking returns work that writes in its transaction, and then does more.
func booking(p *idemtest.Process, more work) work {
	book := p.Effect("book", idemtest.Transactional())
	return func(ctx context.Context) error {
		if err := send(ctx, book); err != nil {
			return err
		}
		return more(ctx)
	}
}

var errDeclined = idem.Permanent(errors.New("the payment has failed"))

var onSQLite = idemtest.WithStore(func(tb testing.TB) driver.Driver {
	tb.Helper()
	return allstores.Open(tb, testenv.SQLite)
})

var programs = map[string]program{
	"new key in each run": {
		guarantee: idem.AtLeastOnce, schedule: "crash_after_charge", finding: "charge happened 2 times",
		build: func(p *idemtest.Process, faulty bool) work {
			return sendUnless(faulty, p.Effect("charge", idemtest.Keyed()))
		},
	},
	"timeout called permanent": {
		guarantee: idem.AtLeastOnce, schedule: "timeout_after_charge", finding: "failed permanently, but charge happened",
		build: func(p *idemtest.Process, faulty bool) work {
			charge := p.Effect("charge", idemtest.Keyed())
			return func(ctx context.Context) error {
				err := send(ctx, charge)
				if errors.Is(err, idemtest.ErrOutage) || faulty && errors.Is(err, context.DeadlineExceeded) {
					return errDeclined
				}
				return err
			}
		},
	},
	"own retry under AtMostOnce": {
		guarantee: idem.AtMostOnce, schedule: "timeout_after_wire", finding: "wire happened 2 times",
		build: func(p *idemtest.Process, faulty bool) work {
			wire := p.Effect("wire")
			return func(ctx context.Context) error {
				err := send(ctx, wire)
				if err != nil && faulty {
					return send(ctx, wire)
				}
				return err
			}
		},
	},
	"write outside the transaction": {
		guarantee: idem.ExactlyOnce, schedule: "crash_after_debit", finding: "debit happened 2 times",
		build: func(p *idemtest.Process, faulty bool) work {
			debit := p.Effect("debit", idemtest.Transactional())
			return func(ctx context.Context) error {
				if faulty {
					ctx = context.Background()
				}
				return testenv.ErrorOf(debit.Do(ctx, ""))
			}
		},
	},
	"unused transaction": {
		guarantee: idem.ExactlyOnce, finding: "idem reported a misused transaction", options: []idemtest.Option{onSQLite},
		build: func(_ *idemtest.Process, faulty bool) work {
			return func(ctx context.Context) error {
				if faulty {
					return nil
				}
				tx, _ := idemsql.Tx(ctx)
				return testenv.ErrorOf(tx.ExecContext(ctx, "CREATE TABLE orders (id integer)"))
			}
		},
	},
	"new key in Later": {
		guarantee: idem.ExactlyOnce, schedule: "timeout_after_publish", finding: "publish happened 2 times",
		build: func(p *idemtest.Process, faulty bool) work {
			return booking(p, later(p, sendUnless(faulty, p.Effect("publish", idemtest.After(), idemtest.Keyed()))))
		},
	},
	"event before the commit": {
		guarantee: idem.ExactlyOnce, finding: "publish happened before book",
		build: func(p *idemtest.Process, faulty bool) work {
			publish := sendUnless(false, p.Effect("publish", idemtest.After("book"), idemtest.Keyed()))
			if faulty {
				return booking(p, publish)
			}
			return booking(p, later(p, publish))
		},
	},
	"event that a crash loses": {
		guarantee: idem.ExactlyOnce, schedule: "crash_after_commit", finding: "publish was lost",
		build: func(p *idemtest.Process, faulty bool) work {
			effect := p.Effect("publish", idemtest.After(), idemtest.MayRepeat())
			publish := func(ctx context.Context) error { return testenv.ErrorOf(effect.Do(ctx, "")) }
			if !faulty {
				return booking(p, later(p, publish))
			}
			return booking(p, func(ctx context.Context) error {
				return idem.AfterCommit(ctx, func(ctx context.Context) { _ = publish(ctx) })
			})
		},
	},
}

// quietOperation creates an operation on the process's store that logs nothing, unless opts has a
// logger.
func quietOperation(p *idemtest.Process, alias idem.Alias, g idem.Guarantee, opts ...idem.OperationOption) *idem.Operation {
	quiet := idem.WithLogger(slog.New(slog.DiscardHandler))
	op, err := idem.New(alias, p.Store(), g, append([]idem.OperationOption{quiet}, opts...)...)
	p.Must(err)
	return op
}
