// Command soak runs every driver for a long time while servers and connections fail, and checks
// that the guarantees hold.
//
// It calls operations of each guarantee that a store supports. Several drivers share each store, to
// simulate several processes. Requests fail, replies are lost, requests are sent twice, contexts
// are cancelled, and connections break or stop responding. A ledger outside of the store records
// which functions really ran, and which outcomes were stored. If the answers of idem contradict the
// ledger, that is a violation.
//
//	go run . -for 30m -seed 7
//
// It reads the server addresses from the IDEM_TEST_* environment variables; `make soak` sets them.
// The exit status is 1 if there was a violation. The same seed makes the same random choices, but
// the effects of these choices also depend on the scheduler and the network.
package main

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"time"
)

func main() { os.Exit(program()) }

func program() int {
	length := flag.Duration("for", 10*time.Minute, "how long to run")
	seed := flag.Uint64("seed", 0, "the seed of a run to repeat; 0: a new one")
	flag.Parse()
	if *seed == 0 {
		*seed = rand.Uint64() //nolint:gosec // a seed is no secret
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	s, err := run(ctx, config{length: *length, seed: *seed, open: backends, progress: os.Stderr})
	if err != nil {
		fmt.Fprintln(os.Stderr, "soak:", err)
		return 1
	}
	_, _ = fmt.Fprint(os.Stdout, s)
	if s.violations() > 0 {
		return 1
	}
	return 0
}
