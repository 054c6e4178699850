package idemredis_test

import (
	"context"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

// A pipeline is what the lane sends over one of the pool's connections.
type pipeline struct {
	number      int // from 1
	connections int // how many are in use, including this one
	scripts     int
	turns       int // how many reads of 16 KiB it takes
}

// busyServer is a client on a simulated clock. Its shared connections never respond, as in a flood, and
// serve decides how long each of the lane's pipelines waits before it fails or reaches a real server.
type busyServer struct {
	rueidis.Client

	toServer   chan []rueidis.Completed // these two cross the bubble's edge
	fromServer chan []rueidis.RedisResult

	mu              sync.Mutex
	serve           func(pipeline) (time.Duration, error)
	sent            []pipeline
	connections     int
	mostConnections int
}

func (s *busyServer) Do(ctx context.Context, command rueidis.Completed) rueidis.RedisResult {
	return s.DoMulti(ctx, command)[0]
}

func (s *busyServer) DoMulti(ctx context.Context, commands ...rueidis.Completed) (results []rueidis.RedisResult) {
	delay, err := 24*time.Hour, error(nil)
	if commands[0].IsBlock() {
		delay, err = s.borrow(commands)
		defer s.giveBack()
	}
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		if err = ctx.Err(); !commands[0].IsBlock() {
			time.Sleep(time.Second) // as rueidis does while it reconnects
		}
	}
	if err == nil {
		s.toServer <- commands
		return <-s.fromServer
	}
	for range commands {
		results = append(results, rueidis.NewErrorResult(err))
	}
	return results
}

func (s *busyServer) borrow(commands []rueidis.Completed) (time.Duration, error) {
	var size int
	for _, command := range commands {
		for _, word := range command.Commands() {
			size += len(fmt.Sprintf("$%d\r\n%s\r\n", len(word), word))
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connections++
	s.mostConnections = max(s.mostConnections, s.connections)
	p := pipeline{number: len(s.sent) + 1, connections: s.connections, scripts: len(commands), turns: 1 + size>>14}
	s.sent = append(s.sent, p)
	return s.serve(p)
}

func (s *busyServer) giveBack() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.connections--
}

// A busyWorker holds enough leases to fill a dozen turns.
type busyWorker struct {
	*testStore
	server *busyServer
	claims []driver.ClaimParams
}

func onBusyServer(t *testing.T, test func(*testing.T, busyWorker)) {
	t.Helper()
	healthy := setupOn(t, spawn(t).dial()) // no other test flushes its scripts
	claims := make([]driver.ClaimParams, 600)
	for i := range claims {
		claims[i] = claimOf(fmt.Sprintf("%0200d", i))
		healthy.mustClaim(claims[i], driver.DecisionClaimed)
	}

	server := &busyServer{Client: healthy.client, toServer: make(chan []rueidis.Completed), fromServer: make(chan []rueidis.RedisResult)}
	defer close(server.toServer)
	go func() {
		for commands := range server.toServer {
			server.fromServer <- healthy.client.DoMulti(t.Context(), commands...)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		server.serve = turnsOf(0)
		_, err := busyWorker{testStore: healthy.on(server)}.renewWithin(time.Minute, claims[0]) // loads the lane's script
		testenv.Must(t, err)
		server.sent = nil
		test(t, busyWorker{healthy.on(server), server, claims})
		time.Sleep(time.Hour) // until the lane is idle
	})
}

// renewAll starts its renewals over the course of six seconds, and gives each as long as a lease of 30
// seconds has left when it's first renewed. It returns how many failed, and the most connections in use.
func (w busyWorker) renewAll(serve func(pipeline) (time.Duration, error)) (failed, connections int) {
	w.server.mu.Lock()
	w.server.serve, w.server.sent, w.server.mostConnections = serve, nil, 0
	w.server.mu.Unlock()

	var failures atomic.Int64
	parallel(len(w.claims), func(i int) {
		time.Sleep(time.Duration(i) * 10 * time.Millisecond)
		if _, err := w.renewWithin(17*time.Second, w.claims[i]); err != nil {
			failures.Add(1)
		}
	})
	w.server.mu.Lock()
	defer w.server.mu.Unlock()
	return int(failures.Load()), w.server.mostConnections
}

func (w busyWorker) renewWithin(d time.Duration, claim driver.ClaimParams) (driver.RenewResult, error) {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	defer cancel()
	return w.Renew(ctx, renewalOf(claim))
}

func turnsOf(d time.Duration) func(pipeline) (time.Duration, error) {
	return func(p pipeline) (time.Duration, error) { return time.Duration(p.turns) * d, nil }
}

// stallOf returns a server that does nothing for d, and then responds promptly.
func stallOf(d time.Duration) func(pipeline) (time.Duration, error) {
	end := time.Now().Add(d)
	return func(pipeline) (time.Duration, error) { return max(time.Until(end), 0) + 20*time.Millisecond, nil }
}

func TestLaneKeepsEveryLeaseThroughAFloodOnUpToEightConnections(t *testing.T) {
	t.Parallel()
	onBusyServer(t, func(t *testing.T, w busyWorker) {
		t.Helper()
		if failed, connections := w.renewAll(turnsOf(2 * time.Second)); failed > 0 || connections != 8 {
			t.Errorf("%d renewals failed on %d connections, want none on 8", failed, connections)
		}
	})
}

// A request that arrives just before its connection's turn is answered promptly, even in a flood.
func TestPromptReplyDoesNotNarrowTheLaneUntilAMinuteHasPassed(t *testing.T) {
	t.Parallel()
	onBusyServer(t, func(t *testing.T, w busyWorker) {
		t.Helper()
		w.renewAll(turnsOf(2 * time.Second))
		w.renewAll(turnsOf(time.Millisecond))
		if _, connections := w.renewAll(stallOf(6 * time.Second)); connections == 1 {
			t.Error("the lane had only one connection right after a flood")
		}
		time.Sleep(time.Minute)
		if _, connections := w.renewAll(stallOf(6 * time.Second)); connections != 1 {
			t.Errorf("the lane had %d connections a minute after a flood, want 1", connections)
		}
	})
}

func TestStallsCostTheLaneOneConnection(t *testing.T) {
	t.Parallel()
	onBusyServer(t, func(t *testing.T, w busyWorker) {
		t.Helper()
		for _, stall := range []time.Duration{3 * time.Second, 6 * time.Second, 12 * time.Second} {
			if failed, connections := w.renewAll(stallOf(stall)); failed > 0 || connections != 1 {
				t.Errorf("in a stall of %v, %d renewals failed on %d connections, want none on 1", stall, failed, connections)
			}
		}
	})
}

func TestSilentServerCostsTheLaneOneConnection(t *testing.T) {
	t.Parallel()
	onBusyServer(t, func(t *testing.T, w busyWorker) {
		t.Helper()
		timeOut := func(pipeline) (time.Duration, error) { return 2 * time.Second, context.DeadlineExceeded }
		if _, connections := w.renewAll(timeOut); connections != 1 {
			t.Errorf("the lane had %d connections, want 1", connections)
		}
	})
}

// At maxclients, Redis closes a new connection so soon that rueidis rarely sees the reason.
func TestLaneSettlesOnTheConnectionsThatMaxClientsAllows(t *testing.T) {
	t.Parallel()
	onBusyServer(t, func(t *testing.T, w busyWorker) {
		t.Helper()
		for _, allowed := range []int{1, 3} {
			var refusals int
			failed, _ := w.renewAll(func(p pipeline) (time.Duration, error) {
				if p.connections > allowed {
					refusals++
					return 0, io.EOF
				}
				return 2 * time.Second, nil
			})
			if failed > 0 || refusals == 0 || refusals > 8-allowed {
				t.Errorf("with %d connections, %d renewals failed after %d refusals, want none after 1 to %d", allowed, failed, refusals, 8-allowed)
			}
			time.Sleep(time.Hour)
		}
	})
}

func TestOnlyABrokenConnectionNarrowsTheLaneAndOnlyByOne(t *testing.T) {
	t.Parallel()
	onBusyServer(t, func(t *testing.T, w busyWorker) {
		t.Helper()
		for failure, want := range map[error]int{io.EOF: 7, context.DeadlineExceeded: 8} {
			failed, connections := w.renewAll(func(p pipeline) (time.Duration, error) {
				if p.number == 3 { // the first of a wide lane
					return 0, failure
				}
				return time.Duration(p.turns) * 2 * time.Second, nil
			})
			if failed > 0 || connections != want {
				t.Errorf("after %v, %d renewals failed on %d connections, want none on %d", failure, failed, connections, want)
			}
			time.Sleep(time.Hour)
		}
	})
}

func TestUnansweredRenewalsAreResentInASharedScript(t *testing.T) {
	t.Parallel()
	onBusyServer(t, func(t *testing.T, w busyWorker) {
		t.Helper()
		var mostScripts int
		failed, _ := w.renewAll(func(p pipeline) (time.Duration, error) {
			if mostScripts = max(mostScripts, p.scripts); p.number == 2 {
				return time.Second, context.DeadlineExceeded
			}
			return 500 * time.Millisecond, nil
		})
		if failed > 0 || mostScripts != 1 {
			t.Errorf("%d renewals failed, and a pipeline had %d scripts, want none and 1", failed, mostScripts)
		}
	})
}

func TestLaneResendsARenewalOnlyOnce(t *testing.T) {
	t.Parallel()
	onBusyServer(t, func(t *testing.T, w busyWorker) {
		t.Helper()
		w.server.serve = func(pipeline) (time.Duration, error) { return time.Millisecond, errRequestFailed }
		if _, err := w.renewWithin(5*time.Second, w.claims[0]); err == nil || len(w.server.sent) != 2 {
			t.Errorf("got %v after %d pipelines, want an error after 2", err, len(w.server.sent))
		}
	})
}

func TestRetriedRenewalTakesItsFirstAttemptsReplyWithoutOverstatingTheLease(t *testing.T) {
	t.Parallel()
	onBusyServer(t, func(t *testing.T, w busyWorker) {
		t.Helper()
		w.server.serve = turnsOf(7 * time.Second)
		if _, err := w.renewWithin(5*time.Second, w.claims[0]); err == nil {
			t.Fatal("the first attempt outlasted its deadline")
		}
		res, err := w.renewWithin(5*time.Second, w.claims[0])
		testenv.Must(t, err)
		// The request left one second into the first attempt.
		if want := renewalOf(w.claims[0]).Lease - 4*time.Second; res.LeaseLeft != want || len(w.server.sent) != 1 {
			t.Errorf("got %v after %d pipelines, want %v after 1", res.LeaseLeft, len(w.server.sent), want)
		}
	})
}

func TestRenewalDoesNotTakeTheReplyToAnotherClaimOfItsKey(t *testing.T) {
	t.Parallel()
	onBusyServer(t, func(t *testing.T, w busyWorker) {
		t.Helper()
		w.server.serve = turnsOf(2 * time.Second)
		claims := []driver.ClaimParams{w.claims[0], claimOf(w.claims[0].Key.ID)}
		parallel(len(claims), func(i int) {
			if _, err := w.renewWithin(17*time.Second, claims[i]); (err == nil) != (i == 0) {
				t.Errorf("the renewal of claim %d returned %v, but only claim 0 holds the key", i, err)
			}
		})
	})
}
