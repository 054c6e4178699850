package idemredis_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

// spawnStaleReplica starts a replica without any records, like an old master that hasn't caught up
// after a switchover.
func spawnStaleReplica(t *testing.T) *server {
	t.Helper()
	return spawn(t, "--replicaof", "127.0.0.1", strconv.Itoa(testenv.Port(t)))
}

func TestReplicaDoesNotSayThatAClaimIsLost(t *testing.T) {
	t.Parallel()
	replica := spawnStaleReplica(t)
	open := func() *idemredis.Store { // each refusal closes a connection, so each request gets its own client
		s, err := idemredis.New(replica.dial())
		testenv.Must(t, err)
		return s
	}

	p := claimOf("elsewhere")
	_, completing := open().Complete(t.Context(), completionOf(p, "x"))
	_, renewing := open().Renew(t.Context(), driver.RenewParams{Key: p.Key, Token: p.Token, Lease: time.Minute})
	_, releasing := open().Release(t.Context(), driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: time.Hour})
	for _, err := range []error{completing, renewing, releasing} {
		if !errors.Is(err, driver.ErrConflict) {
			t.Errorf("got %v, want ErrConflict", err)
		}
	}
}

// What the store reads over one connection can decide what it writes over another. If the saga left
// the index, Resume would never finish it, and if its steps expired, a later run would repeat them.
func TestSagaSurvivesAnyOneRequestToAStaleReplica(t *testing.T) {
	t.Parallel()
	master, replica := spawn(t).dial(), spawnStaleReplica(t).dial()
	interruptSaga(setupOn(t, master)) // loads the scripts, so that the runs below all send the same requests

	for stale := 1; ; stale++ {
		client := &halfSwitchedClient{Client: master, oldMaster: replica, staleRequest: stale}
		s := setupOn(t, client)
		steps := interruptSaga(s)

		onMaster := s.on(master)
		unfinished, err := onMaster.Unfinished(t.Context(), driver.UnfinishedParams{Scope: steps[0].Scope, Limit: 10, Count: true})
		if err != nil || unfinished.Total != 1 {
			t.Errorf("request %d was stale: got %d unfinished keys and %v, want the saga", stale, unfinished.Total, err)
		}
		for _, step := range steps {
			if left := onMaster.life(step); left != 0 {
				t.Errorf("request %d was stale: step %s expires in %v, although its saga is unfinished", stale, step.ID, left)
			}
		}
		if client.requests < stale {
			return
		}
	}
}

func TestSagaSurvivesAReplicaWithAnOlderRecordOfItsKey(t *testing.T) {
	t.Parallel()
	for name, olderGeneration := range map[string]bool{"an attempt that dropped its input": false, "a forgotten generation": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx := t.Context()
			master, replica := spawn(t).dial(), spawn(t).dial()
			s := setupOn(t, master)
			failOnce := func(unfinished bool) {
				p := claimOf("order-7")
				p.Input = []byte("cart")
				s.mustClaim(p, driver.DecisionClaimed)
				testenv.Must(t, testenv.ErrorOf(s.Release(ctx, driver.ReleaseParams{Key: p.Key, Token: p.Token, Keep: time.Hour, Unfinished: unfinished})))
			}

			failOnce(olderGeneration)
			recordKey := s.physical(key("order-7"))
			older, err := do(t, master, "GET", recordKey).ToString()
			testenv.Must(t, err)
			do(t, replica, "SET", recordKey, older)
			do(t, replica, "REPLICAOF", "127.0.0.1", strconv.Itoa(testenv.Port(t)))
			if olderGeneration {
				do(t, master, "FLUSHALL")
			}
			failOnce(true)

			due := driver.UnfinishedParams{Scope: key("order-7").Scope, Limit: 10}
			testenv.Must(t, testenv.ErrorOf(s.Unfinished(ctx, due))) // loads the scripts
			for stale := 1; ; stale++ {
				client := &halfSwitchedClient{Client: master, oldMaster: replica, staleRequest: stale}
				_, _ = s.on(client).Unfinished(ctx, due)
				if found, err := s.Unfinished(ctx, due); err != nil || len(found.Keys) != 1 {
					t.Fatalf("request %d was stale: got %d unfinished keys and %v, want the saga", stale, len(found.Keys), err)
				}
				if client.requests < stale {
					return
				}
			}
		})
	}
}

// The write that detects a replica can also fail on a master, whose records are up to date.
func TestMasterThatRefusesWritesStillSaysThatAClaimIsLost(t *testing.T) {
	t.Parallel()
	for _, restriction := range [][]string{{"CONFIG", "SET", "maxmemory", "1"}, {"ACL", "SETUSER", "default", "-setrange"}} {
		s := setupOn(t, spawn(t).dial())
		do(t, s.client, restriction...)
		if _, err := s.Complete(t.Context(), completionOf(claimOf("elsewhere"), "x")); !errors.Is(err, driver.ErrLost) {
			t.Errorf("after %v: got %v, want ErrLost", restriction, err)
		}
	}
}

// A dashboard may count unfinished calls on a replica.
func TestReplicaListsTheUnfinishedKeysThatItHas(t *testing.T) {
	t.Parallel()
	s := setupOn(t, spawn(t).dial())
	steps := interruptSaga(s)
	do(t, s.client, "REPLICAOF", "127.0.0.1", strconv.Itoa(testenv.Port(t)))

	unfinished, err := s.Unfinished(t.Context(), driver.UnfinishedParams{Scope: steps[0].Scope, Limit: 10})
	if err != nil || len(unfinished.Keys) != 1 || string(unfinished.Keys[0].Input) != "cart" {
		t.Errorf("got %+v, %v; want the saga with its input", unfinished, err)
	}
}

// interruptSaga finishes two steps of a resumable call, releases it, and looks for it as Resume
// would. It repeats a request that fails, and returns the steps' keys.
func interruptSaga(s *testStore) (steps []driver.Key) {
	s.t.Helper()
	ctx := s.t.Context()
	retry := func(request func() error) {
		if request() != nil {
			testenv.Must(s.t, request())
		}
	}

	saga := claimOf("order-7")
	saga.Input = []byte("cart")
	var granted driver.ClaimResult
	retry(func() (err error) {
		granted, err = s.Claim(ctx, saga)
		return err
	})

	for _, name := range []string{"charge", "reserve"} {
		step := claimOf(name)
		completion := completionOf(step, "done")
		completion.Step = &driver.StepOf{Key: saga.Key, Generation: granted.Generation, Name: name}
		retry(func() error { return s.tryClaim(step) })
		retry(func() error { return testenv.ErrorOf(s.Complete(ctx, completion)) })
		steps = append(steps, step.Key)
		makeReviewsDue(s)
	}

	release := driver.ReleaseParams{Key: saga.Key, Token: saga.Token, Keep: time.Hour, Unfinished: true}
	retry(func() error { return testenv.ErrorOf(s.Release(ctx, release)) })
	retry(func() error {
		return testenv.ErrorOf(s.Unfinished(ctx, driver.UnfinishedParams{Scope: saga.Key.Scope, Limit: 10}))
	})
	return steps
}

// makeReviewsDue has the next step that finishes check whether its saga is over, as it would after
// a day.
func makeReviewsDue(s *testStore) {
	s.t.Helper()
	master := s.client
	if halfSwitched, ok := master.(*halfSwitchedClient); ok {
		master = halfSwitched.Client
	}
	const script = `for _, index in ipairs(redis.call('KEYS', ARGV[1])) do
  redis.call('ZADD', index, 1, redis.call('ZRANGE', index, 0, 0)[1])
end
return 0`
	testenv.Must(s.t, master.Do(s.t.Context(), master.B().Eval().Script(script).Numkeys(0).Arg(s.prefix+"~review:*").Build()).Error())
}

// halfSwitchedClient sends one request over a connection that still leads to the old master.
type halfSwitchedClient struct {
	rueidis.Client

	oldMaster    rueidis.Client
	staleRequest int // counting from 1
	requests     int
}

// Mode keeps the store from sending QUIT, which would fail a later request at random.
func (*halfSwitchedClient) Mode() rueidis.ClientMode { return rueidis.ClientModeSentinel }

func (c *halfSwitchedClient) Do(ctx context.Context, command rueidis.Completed) rueidis.RedisResult {
	return c.DoMulti(ctx, command)[0]
}

func (c *halfSwitchedClient) DoMulti(ctx context.Context, commands ...rueidis.Completed) []rueidis.RedisResult {
	c.requests++
	if c.requests != c.staleRequest {
		return c.Client.DoMulti(ctx, commands...)
	}
	results := c.oldMaster.DoMulti(ctx, commands...)
	if slices.ContainsFunc(results, lacksScript) {
		c.requests-- // the store now resends the request with the script's text
	}
	return results
}

func lacksScript(result rueidis.RedisResult) bool {
	refusal, ok := rueidis.IsRedisErr(result.Error())
	return ok && refusal.IsNoScript()
}
