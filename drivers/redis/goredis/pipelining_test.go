package idemgoredis

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
)

var errServerDown = errors.New("the server is down")

// hookServer is a hook that stands in for a server, so that nothing reaches the network. It
// receives a single command as a pipeline of one, with pipelined set to false.
type hookServer func(ctx context.Context, commands []redis.Cmder, pipelined bool) error

func (hookServer) DialHook(next redis.DialHook) redis.DialHook { return next }

func (h hookServer) ProcessHook(redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, command redis.Cmder) error {
		return h(ctx, []redis.Cmder{command}, false)
	}
}

func (h hookServer) ProcessPipelineHook(redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, commands []redis.Cmder) error { return h(ctx, commands, true) }
}

func (h hookServer) client(t *testing.T) pipeliningClient {
	t.Helper()
	client := redis.NewClient(&redis.Options{Addr: testenv.Nobody})
	t.Cleanup(func() { testenv.Must(t, client.Close()) })
	client.AddHook(h)
	return newPipeliningClient(singleNodeClient{client: client, contextReadDetector: newContextReadDetector()})
}

func scriptOn(key string) idemredis.Command { return idemredis.Command{"EVALSHA", "sha", "1", key} }

// echoServer takes a second to reply to each command with its last word. It fails a command whose
// last word is "fail".
type echoServer struct {
	mu        sync.Mutex
	received  []string    // the last words of all commands
	pipelines [][]string  // the last words of each pipeline's commands
	deadlines []time.Time // of each pipeline
}

func (s *echoServer) serve(ctx context.Context, commands []redis.Cmder, pipelined bool) (err error) {
	var words []string
	for _, command := range commands {
		word := command.Args()[len(command.Args())-1].(string)
		words = append(words, word)
		if word == "fail" {
			err = errServerDown
		} else {
			command.(noRetryCmd).SetVal(word)
		}
	}

	s.mu.Lock()
	s.received = append(s.received, words...)
	if pipelined {
		deadline, _ := ctx.Deadline()
		s.pipelines = append(s.pipelines, slices.Sorted(slices.Values(words)))
		s.deadlines = append(s.deadlines, deadline)
	}
	s.mu.Unlock()

	time.Sleep(time.Second)
	return err
}

// crowd starts as many calls as a client sends individually, so that it batches the next ones.
func crowd(t *testing.T, client pipeliningClient) {
	t.Helper()
	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	for range minCallersToBatch {
		calls.Go(func() { client.Do(t.Context(), scriptOn("crowd")) })
	}
	synctest.Wait()
}

// occupyPipelines fills the client's send slots, so that the next calls share one pipeline.
func occupyPipelines(t *testing.T, client pipeliningClient) {
	t.Helper()
	var calls sync.WaitGroup
	t.Cleanup(calls.Wait)
	for range maxConcurrentPipelines {
		calls.Go(func() { client.Do(t.Context(), scriptOn("crowd")) })
		synctest.Wait()
	}
}

func TestFewCallersSharePipelinesOnlyIfACrowdIsExpected(t *testing.T) {
	t.Parallel()
	for _, expected := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			var server echoServer
			client := hookServer(server.serve).client(t)
			client.tenantRouting.Fix()
			if expected {
				client.Traits().ExpectCrowd()
			}

			var calls sync.WaitGroup
			for range minCallersToBatch {
				calls.Go(func() { client.Do(t.Context(), scriptOn("a")) })
			}
			calls.Wait()
			if shared := len(server.pipelines) > 0; shared != expected {
				t.Errorf("a crowd is expected: %t; got the pipelines %q", expected, server.pipelines)
			}
		})
	}
}

func TestOnlySmallSingleScriptsShareAPipeline(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var server echoServer
		client := hookServer(server.serve).client(t)
		client.tenantRouting.Fix()
		crowd(t, client)
		occupyPipelines(t, client)
		server.received = nil
		server.pipelines = nil

		large := strings.Repeat("x", maxBatchedCommandSize)
		var calls sync.WaitGroup
		for _, commands := range [][]idemredis.Command{
			{scriptOn("a")}, {scriptOn("b")}, {scriptOn("c"), scriptOn("d")}, {{"INFO", "server"}}, {scriptOn(large)},
		} {
			calls.Go(func() {
				var want []idemredis.Reply
				for _, command := range commands {
					want = append(want, idemredis.Reply{Value: command[len(command)-1]})
				}
				if got := client.Do(t.Context(), commands...); !slices.Equal(got, want) {
					t.Errorf("got %.20v, want %.20v", got, want)
				}
			})
		}
		calls.Wait()

		if want := [][]string{{"c", "d"}, {"a", "b"}}; !reflect.DeepEqual(server.pipelines, want) || len(server.received) != 6 {
			t.Errorf("got the pipelines %.20q and %d commands, want %q and 6", server.pipelines, len(server.received), want)
		}
	})
}

func TestPipelineLastsAsLongAsItsMostPatientCaller(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		timeouts []time.Duration // 0 for none
		want     time.Duration
	}{
		"deadlines":   {[]time.Duration{time.Hour, 3 * time.Hour, 2 * time.Hour}, 3 * time.Hour},
		"no deadline": {[]time.Duration{0, wait.Longest / 2}, wait.Longest},
	} {
		synctest.Test(t, func(t *testing.T) {
			var server echoServer
			client := hookServer(server.serve).client(t)
			client.tenantRouting.Fix()
			crowd(t, client)
			occupyPipelines(t, client)

			began := time.Now()
			var calls sync.WaitGroup
			for _, timeout := range c.timeouts {
				calls.Go(func() {
					ctx := t.Context()
					if timeout > 0 {
						limited, cancel := context.WithTimeout(ctx, timeout)
						defer cancel()
						ctx = limited
					}
					client.Do(ctx, scriptOn("a"))
				})
				synctest.Wait()
			}
			calls.Wait()

			if got := server.deadlines[len(server.deadlines)-1].Sub(began); got != c.want {
				t.Errorf("%s: the pipeline has %v, want %v", name, got, c.want)
			}
		})
	}
}

func TestCallerThatLeavesItsPipelineReceivesTheContextError(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var server echoServer
		client := hookServer(server.serve).client(t)
		client.tenantRouting.Fix()
		crowd(t, client)

		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		if got := client.Do(ctx, scriptOn("a")); len(got) != 1 || !errors.Is(got[0].Err, context.DeadlineExceeded) {
			t.Errorf("got %v, want DeadlineExceeded", got)
		}
		time.Sleep(time.Second)
	})
}

// A request that failed may not have reached the hook that chooses a tenant.
func TestCallsShareAPipelineOnlyAfterOneRequestSucceeded(t *testing.T) {
	t.Parallel()
	for first, want := range map[string]int{"fail": 0, "succeed": 1} {
		synctest.Test(t, func(t *testing.T) {
			var server echoServer
			client := hookServer(server.serve).client(t)
			client.Do(t.Context(), scriptOn(first))
			crowd(t, client)
			client.Do(t.Context(), scriptOn("a"))
			if len(server.pipelines) != want {
				t.Errorf("after the request %q: got the pipelines %q, want %d", first, server.pipelines, want)
			}
		})
	}
}

func TestHookThatPanicsInAPipelineIsLoggedWithoutFailingTheCall(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var server echoServer
		client := hookServer(func(ctx context.Context, commands []redis.Cmder, pipelined bool) error {
			if pipelined {
				panic("no tenant")
			}
			return server.serve(ctx, commands, pipelined)
		}).client(t)
		var log testenv.Log
		client.Traits().Log.Adopt(log.Logger())
		client.tenantRouting.Fix()
		crowd(t, client)

		if got, want := client.Do(t.Context(), scriptOn("a")), []idemredis.Reply{{Value: "a"}}; !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
		log.WantLines(t, 1, "no tenant")
	})
}

func TestPipelineErrorGoesOnlyToCommandsWithoutAReply(t *testing.T) {
	t.Parallel()
	errRefused := errors.New("the command was refused")
	client := hookServer(func(_ context.Context, commands []redis.Cmder, _ bool) error {
		commands[0].(noRetryCmd).SetVal("OK")
		commands[1].SetErr(errRefused)
		return errServerDown
	}).client(t)

	got := client.Do(t.Context(), scriptOn("a"), scriptOn("b"), scriptOn("c"))
	if want := []idemredis.Reply{{Value: "OK"}, {Err: errRefused}, {Err: errServerDown}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}
