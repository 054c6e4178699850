package idemredis_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/failure"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// isScript reports whether the command runs a script. Such commands come from the driver, not from
// the client library itself.
func isScript(command []string) bool { return command[0] == "EVALSHA" || command[0] == "EVAL" }

func TestFunctionDoesNotRunIfTheServerRefusesTheClaim(t *testing.T) {
	t.Parallel()
	for reply, want := range map[string]error{
		"-READONLY You can't write against a read only replica.":                                              driver.ErrConflict,
		"-LOADING Redis is loading the dataset in memory":                                                     driver.ErrConflict,
		"-MASTERDOWN Link with MASTER is down and replica-serve-stale-data is 'no'":                           driver.ErrConflict,
		"-CLUSTERDOWN The cluster is down":                                                                    driver.ErrConflict,
		"-TRYAGAIN Multiple keys request during rehashing of slot":                                            driver.ErrConflict,
		"-MOVED 1 127.0.0.1:1":                                                                                driver.ErrConflict,
		"-ASK 1 127.0.0.1:1":                                                                                  driver.ErrConflict,
		"-BUSY Redis is busy running a script.":                                                               driver.ErrConflict,
		"-OOM command not allowed when used memory > 'maxmemory'.":                                            driver.ErrBusy,
		"-MISCONF Errors writing to the AOF file: No space left on device":                                    driver.ErrBusy,
		"-NOREPLICAS Not enough good replicas to write.":                                                      driver.ErrBusy,
		"-ERR Error running script (call to f_1): @user_script:1: @user_script: 1: -OOM command not allowed":  driver.ErrBusy,
		"-ERR Error running script (call to f_1): @user_script:1: @user_script: 1: -READONLY You can't write": driver.ErrConflict,
		"-NOPERM this user has no permissions to run the 'evalsha' command":                                   nil,
		"-ERR something new": nil,
	} {
		t.Run(strings.Fields(reply)[0], func(t *testing.T) {
			t.Parallel()
			client, p := through(t, standalone(t))
			s := setupOn(t, client)
			p.on(func(command []string) action {
				if isScript(command) {
					return action{reply: reply}
				}
				return action{}
			})
			_, err := s.Claim(t.Context(), claimOf("key"))
			for _, sentinel := range []error{driver.ErrConflict, driver.ErrBusy, driver.ErrLost, driver.ErrCorrupt} {
				if errors.Is(err, sentinel) != (sentinel == want) { //nolint:errorlint // compares two sentinels
					t.Errorf("the claim returned %v, want %v", err, want)
				}
			}
			var ops []*idem.Operation
			for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
				op := stores.Operation(t, "payments", s.Store, g)
				ops = append(ops, op)
				_, err := idem.Execute(t.Context(), "key", func(context.Context) (int, error) {
					t.Error("the function ran")
					return 0, nil
				}, idem.On(op))
				if e, ok := errors.AsType[*idem.Error](err); !ok || !errors.Is(err, idem.ErrStore) || !e.Retryable() {
					t.Errorf("%v: %v, want a retryable ErrStore", g, err)
				}
			}
			p.on(nil)
			for _, op := range ops {
				testenv.Must(t, op.Drain(t.Context())) // revoking a claim holds the key for a moment
			}

			// After READONLY, the store may have closed all four shared connections, and rueidis
			// notices each on its next use.
			closedConnections := 0
			if strings.Contains(reply, "READONLY") {
				closedConnections = 4
			}
			claim := claimOf("key")
			err = s.tryClaim(claim)
			for ; err != nil && closedConnections > 0; closedConnections-- {
				err = s.tryClaim(claim)
			}
			testenv.Must(t, err)
		})
	}
}

// The connection breaks once for each command of a call: before the server gets the command, or
// before the client gets the reply.
func TestFunctionRunsOnceAlthoughAConnectionBreaks(t *testing.T) {
	t.Parallel()
	for _, lost := range []action{{before: true}, {after: true}} {
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
			t.Run(fmt.Sprintf("%v %+v", g, lost), func(t *testing.T) {
				t.Parallel()
				client, p := through(t, standalone(t))
				s := setupOn(t, client)
				op := stores.Operation(t, "payments", s.Store, g)
				for i := range 60 {
					step, steps := i%3, 0 // the claim, the completion, the replay
					p.on(func(command []string) action {
						if !isScript(command) {
							return action{}
						}
						steps++
						if steps == step+1 {
							return lost
						}
						return action{}
					})
					runs := 0
					for range 2 {
						got, err := idem.Execute(t.Context(), strconv.Itoa(i), func(context.Context) (int, error) {
							runs++
							return i, nil
						}, idem.On(op))
						if err != nil || got != i {
							t.Errorf("key %d, step %d: %v, %v", i, step, got, err)
						}
					}
					if runs != 1 {
						t.Errorf("key %d ran %d times", i, runs)
					}
				}
			})
		}
	}
}

// A server whose memory is full refuses claims of new keys. Functions that are running can still
// renew their lease and record their outcome.
func TestFullServerAcceptsTheOutcomesOfRunningFunctions(t *testing.T) {
	t.Parallel()
	client := spawn(t).dial()
	s := setupOn(t, client)
	renewed, completed, released, uncertain := claimOf("renewed"), claimOf("completed"), claimOf("released"), atMostOnceOf("uncertain")
	for _, p := range []driver.ClaimParams{renewed, completed, released} {
		s.mustClaim(p, driver.DecisionClaimed)
	}
	won := s.mustClaim(uncertain, driver.DecisionClaimed)
	_, err := s.Complete(t.Context(), driver.CompleteParams{
		Key: uncertain.Key, Token: uncertain.Token, To: driver.StateUncertain, Retention: time.Hour, Format: 1,
	})
	testenv.Must(t, err)
	do(t, client, "CONFIG", "SET", "maxmemory", "1kb")
	if _, err := s.Claim(t.Context(), claimOf("new")); !errors.Is(err, driver.ErrBusy) {
		t.Errorf("the claim of a new key returned %v, want ErrBusy", err)
	}
	s.mustClaim(claimOf("renewed"), driver.DecisionInFlight)
	s.mustHold(renewed)
	s.mustComplete(completed, strings.Repeat("x", 1<<10))
	_, err = s.Release(t.Context(), driver.ReleaseParams{Key: released.Key, Token: released.Token})
	testenv.Must(t, err)
	res, err := s.Resolve(t.Context(), driver.ResolveParams{
		Key: uncertain.Key, Fence: won.Fence, Action: driver.ResolveCompleted, Outcome: []byte("x"), Retention: time.Hour, Format: 1,
	})
	if err != nil || !res.Applied {
		t.Errorf("Resolve returned %+v, %v", res, err)
	}
	if got := s.mustClaim(claimOf("completed"), driver.DecisionCompleted); len(got.Outcome) != 1<<10 || s.life(completed.Key) == 0 {
		t.Errorf("an outcome of %d bytes is kept for %v", len(got.Outcome), s.life(completed.Key))
	}
}

// The server forgets its scripts again and again, so the driver has to send them again.
func TestCallsSucceedAlthoughTheServerForgetsItsScripts(t *testing.T) {
	t.Parallel()
	client := spawn(t).dial()
	s := setupOn(t, client)
	op := stores.Operation(t, "payments", s.Store, idem.AtMostOnce)
	ctx, cancel := context.WithCancel(t.Context())
	flushed := make(chan struct{})
	go func() {
		defer close(flushed)
		for ctx.Err() == nil {
			_ = client.Do(ctx, client.B().ScriptFlush().Build())
		}
	}()
	parallel(8, func(worker int) {
		for i := range testenv.Size(25, 200) {
			key := fmt.Sprint(worker, " ", i)
			for range 2 {
				got, err := idem.Execute(t.Context(), key, func(context.Context) (string, error) { return key, nil }, idem.On(op))
				if err != nil || got != key {
					t.Errorf("%s: %q, %v", key, got, err)
				}
			}
		}
	})
	testenv.Must(t, s.list(driver.ListParams{Limit: 100}))
	cancel()
	<-flushed
}

func TestRedisErrorsAreClassified(t *testing.T) {
	t.Parallel()
	client, p := through(t, standalone(t))
	fails := func(reply string) error {
		p.on(func(command []string) action {
			if command[0] == "GET" {
				return action{reply: reply}
			}
			return action{}
		})
		return client.Do(t.Context(), client.B().Arbitrary("GET", "x").Build()).Error()
	}
	for reply, want := range map[string]driver.FailureKind{
		"-READONLY You can't write":                                     driver.KindInfrastructure,
		"-LOADING Redis is loading":                                     driver.KindInfrastructure,
		"-OOM command not allowed":                                      driver.KindInfrastructure,
		"-NOAUTH Authentication":                                        driver.KindInfrastructure,
		"-WRONGTYPE Operation against":                                  driver.KindBug,
		"-ERR unknown command 'GETT'":                                   driver.KindBug,
		"-ERR syntax error":                                             driver.KindBug,
		"-ERR string exceeds maximum allowed size (proto-max-bulk-len)": driver.KindDomain,
		"-ERR value is not an integer or out of range":                  driver.KindUnknown,
		"-CUSTOM of a module":                                           driver.KindUnknown,
		"$-1":                                                           driver.KindUnknown, // nil
	} {
		err := fails(reply)
		for _, err := range []error{err, fmt.Errorf("wrapped: %w", err)} {
			if got := failure.Classify(err); got != want {
				t.Errorf("Classify(%v) is %v, want %v", err, got, want)
			}
		}
	}
	for err, want := range map[error]driver.FailureKind{
		nil: driver.KindUnknown, io.EOF: driver.KindInfrastructure, context.Canceled: driver.KindInfrastructure,
		rueidis.ErrClosing: driver.KindInfrastructure, rueidis.ErrNoSlot: driver.KindInfrastructure,
	} {
		if got := failure.Classify(err); got != want {
			t.Errorf("Classify(%v) is %v, want %v", err, got, want)
		}
	}
}

func TestClosedClientIsAnError(t *testing.T) {
	t.Parallel()
	c, err := rueidis.NewClient(standalone(t))
	testenv.Must(t, err)
	s := setupOn(t, c)
	c.Close()
	if _, err := s.Claim(t.Context(), claimOf("key")); err == nil {
		t.Error("a claim succeeded with a closed client")
	}
	if _, err := s.List(t.Context(), driver.ListParams{Limit: 1}); err == nil {
		t.Error("List succeeded with a closed client")
	}
}

func TestRequestReturnsWhenItsContextEndsAlthoughTheServerIsSilent(t *testing.T) {
	t.Parallel()
	claim := claimOf("pay-42")
	for name, request := range map[string]func(ctx context.Context, s *idemredis.Store) error{
		"Claim": func(ctx context.Context, s *idemredis.Store) error {
			_, err := s.Claim(ctx, claim)
			return err
		},
		"Complete": func(ctx context.Context, s *idemredis.Store) error {
			_, err := s.Complete(ctx, completionOf(claim, "x"))
			return err
		},
		"Renew": func(ctx context.Context, s *idemredis.Store) error {
			_, err := s.Renew(ctx, driver.RenewParams{Key: claim.Key, Token: claim.Token, Lease: time.Minute})
			return err
		},
	} {
		options := standalone(t)
		// With several connections, the request could pick an unopened one, and rueidis's handshake
		// ignores cancellation.
		options.PipelineMultiplex = -1
		// Only the context may end the request, or a timeout would let the test pass.
		options.ConnWriteTimeout, options.Dialer.Timeout = time.Hour, time.Hour
		client, p := through(t, options)
		s := setupOn(t, client)
		s.mustClaim(claimOf("before"), driver.DecisionClaimed)
		ctx, cancel := context.WithCancel(t.Context())
		p.mute()
		p.on(func([]string) action { cancel(); return action{} })

		returned := make(chan error, 1)
		go func() { returned <- request(ctx, s.Store) }()
		select {
		case err := <-returned:
			if !errors.Is(err, context.Canceled) {
				t.Errorf("%s returned %v, want context.Canceled", name, err)
			}
		case <-time.After(time.Minute):
			t.Errorf("%s is still waiting for the server, want it to return when its context is canceled", name)
		}
		cancel()
		p.Cut() // otherwise Close of the client would wait for the server
	}
}
