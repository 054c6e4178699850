//go:build linux

// Move measures idem move from one store to PostgreSQL, and compares it with COPY. It builds the command, and
// uses new tables or keys on the servers from `scripts/services env`, which it deletes afterward.
//
//	go run ./integration/benchmarks/move -from sqlite -payments 1000000
package main

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/idem-go/idem/driver"
)

const alias = "payments"

func main() {
	from := flag.String("from", "sqlite", "the old store: sqlite, mysql, redis, or postgres")
	payments := flag.Int("payments", 100_000, "how many finished payments to move, each with one step")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	err := run(ctx, *from, *payments)
	if stop(); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, kind string, payments int) error {
	dir, err := os.MkdirTemp("", "idem-move")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	command := filepath.Join(dir, "idem")
	build := exec.CommandContext(ctx, "go", "build", "-o", command, "github.com/idem-go/idem/cmd/idem") //nolint:gosec // our own path
	if out, err := build.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}

	var all [3]*store
	for i, kind := range []string{kind, "postgres", "postgres"} {
		if all[i], err = openStore(ctx, kind, dir); err != nil {
			return err
		}
		defer all[i].remove() //nolint:gocritic // all three are needed until the end
	}
	b := benchmark{command: command, from: all[0], to: all[1], piped: all[2], payments: payments}
	return b.run(ctx)
}

type benchmark struct {
	command         string
	from, to, piped *store
	payments        int
}

func (b *benchmark) run(ctx context.Context) error {
	const paymentsAfterPreparing = 1000
	var failure error
	measure := func(what string, f func() error) time.Duration {
		if failure != nil {
			return 0
		}
		began := time.Now()
		failure = f()
		took := time.Since(began)
		fmt.Printf("%-32s %6.1f s\n", what, took.Seconds())
		return took
	}

	measure("Filling the old store", func() error {
		half, until, other := b.payments/2, time.Now().Add(-time.Hour), make(chan error)
		go func() { other <- fill(ctx, b.from, half, b.payments-half, until) }()
		return errors.Join(fill(ctx, b.from, 0, half, until), <-other)
	})
	copying := measure("idem move --prepare", func() error { return b.move(ctx, "--prepare") })
	piping := measure("Piping its rows through COPY", func() error { return pipe(ctx, b.to, b.piped) })
	measure("Adding more payments", func() error { return fill(ctx, b.from, b.payments, paymentsAfterPreparing, time.Now()) })
	reading := measure("One read of the old store", func() error {
		return b.from.Export(ctx, driver.ExportParams{KeySpace: alias, Yield: func(driver.Entry) error { return nil }})
	})
	downtime := measure("idem move (the downtime)", func() error { return b.move(ctx) })
	if failure == nil {
		fmt.Printf("The copy took %.1f times as long as COPY, and the downtime %.1f times as long as one read.\n",
			float64(copying)/float64(piping), float64(downtime)/float64(reading))
	}
	return failure
}

var peakMemory = regexp.MustCompile(`VmHWM:\s*(\d+) kB`)

// move runs the command, and prints its CPU time and peak memory. It polls for the latter, because the
// child's resource usage includes this process's memory.
func (b *benchmark) move(ctx context.Context, flags ...string) error {
	cmd := exec.CommandContext(ctx, b.command, append([]string{"move", "--alias", alias}, flags...)...) //nolint:gosec // our own program
	cmd.Env = append(os.Environ(), "GOGC=", "GOMEMLIMIT=", "IDEM_STORE="+b.from.url, "IDEM_NEW_STORE="+b.to.url)
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	if err := cmd.Start(); err != nil {
		return err
	}
	done := make(chan error)
	go func() { done <- cmd.Wait() }()
	for peak := 0; ; {
		status, _ := os.ReadFile(fmt.Sprintf("/proc/%d/status", cmd.Process.Pid))
		if found := peakMemory.FindSubmatch(status); found != nil {
			peak, _ = strconv.Atoi(string(found[1]))
		}
		select {
		case err := <-done:
			cpu := cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
			fmt.Printf("  (the command used %.1f s of CPU, and at most %d MB of memory)\n", cpu.Seconds(), peak>>10)
			return err
		case <-time.After(20 * time.Millisecond):
		}
	}
}

// pipe copies one PostgreSQL table to another, which has the same indexes.
func pipe(ctx context.Context, from, to *store) error {
	var conns [2]*pgconn.PgConn
	for i := range conns {
		conn, err := pgconn.Connect(ctx, os.Getenv("IDEM_TEST_POSTGRES"))
		if err != nil {
			return err
		}
		defer conn.Close(ctx) //nolint:gocritic // both are needed until the end
		conns[i] = conn
	}
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	written := make(chan error)
	go func() {
		buffered := bufio.NewWriterSize(w, 64<<10)
		_, err := conns[0].CopyTo(ctx, buffered, "COPY "+from.name+" TO STDOUT BINARY")
		written <- errors.Join(err, buffered.Flush(), w.Close())
	}()
	_, err = conns[1].CopyFrom(ctx, r, "COPY "+to.name+" FROM STDIN BINARY")
	return errors.Join(err, r.Close(), <-written)
}
