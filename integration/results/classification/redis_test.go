package classification_test

import (
	"bytes"
	"context"
	"net"
	"net/url"
	"os/exec"
	"strconv"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/internal/testenv"
)

func dialRedis(t testing.TB, addr string) rueidis.Client {
	t.Helper()
	c, err := rueidis.NewClient(redisOptions(addr, time.Minute))
	testenv.Must(t, err)
	t.Cleanup(c.Close)
	return c
}

// dialHasty returns a client that does not wait long for a reply.
func dialHasty(t testing.TB, addr string) rueidis.Client {
	t.Helper()
	for { // the server may be too slow for this client
		if c, err := rueidis.NewClient(redisOptions(addr, 300*time.Millisecond)); err == nil {
			t.Cleanup(c.Close)
			return c
		}
	}
}

func redisOptions(addr string, patience time.Duration) rueidis.ClientOption {
	return rueidis.ClientOption{InitAddress: []string{addr}, ConnWriteTimeout: patience}
}

// do returns the error of a command.
func do(ctx context.Context, c rueidis.Client, words ...string) error {
	return c.Do(ctx, c.B().Arbitrary(words...).Build()).Error()
}

func TestRedisErrors(t *testing.T) {
	t.Parallel()
	at, err := url.Parse(testenv.Backend(t, testenv.Redis))
	testenv.Must(t, err)
	ctx, c, key := t.Context(), dialRedis(t, at.Host), name()
	testenv.Must(t, do(ctx, c, "SET", key, "x", "PX", "60000"))
	_, dial := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{testenv.Nobody}})
	rows := table{
		"connection refused":        {dial, transient},
		"command for another type":  {do(ctx, c, "LPUSH", key, "x"), bug},
		"command not there":         {do(ctx, c, "NOSUCH"), bug},
		"too few arguments":         {do(ctx, c, "SET", key), bug},
		"script not there":          {do(ctx, c, "EVALSHA", "0000000000000000000000000000000000000000", "0"), bug},
		"script that breaks a rule": {do(ctx, c, "EVAL", "return redis.call('LPUSH', KEYS[1], 'x')", "1", key), bug},
		"nil":                       {do(ctx, c, "GET", key+"-absent"), domain},
		"value that is no number":   {do(ctx, c, "INCR", key), domain},
	}
	user := name()
	testenv.Must(t, do(ctx, c, "ACL", "SETUSER", user, "on", ">secret", "+auth", "+hello", "+client", "~none"))
	t.Cleanup(func() { _ = do(context.Background(), c, "ACL", "DELUSER", user) })
	_, wrong := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{at.Host}, Username: user, Password: "x"})
	rows["wrong password"] = provoked{wrong, transient}
	restricted, err := rueidis.NewClient(rueidis.ClientOption{InitAddress: []string{at.Host}, Username: user, Password: "secret"})
	testenv.Must(t, err)
	defer restricted.Close()
	rows["permission missing"] = provoked{do(ctx, restricted, "GET", key), transient}

	_, err = c.DoMulti(ctx, c.B().Arbitrary("SET", key, "y").Build())[0].ToString()
	testenv.Must(t, err)
	blocked := dialRedis(t, at.Host)
	deadline := short(t)
	rows["deadline of the context"] = provoked{blocked.Do(deadline, blocked.B().Blpop().Key(key+"-list").Timeout(10).Build()).Error(), transient}
	p := newProxy(t, at.Host)
	silent := dialHasty(t, p.addr())
	p.swallow()
	rows["no reply"] = provoked{do(ctx, silent, "SET", key, "z"), transient}
	p = newProxy(t, at.Host)
	cut := dialRedis(t, p.addr())
	rows["connection reset"] = provoked{meanwhile(p.reset, func() error {
		return cut.Do(ctx, cut.B().Blpop().Key(key+"-list").Timeout(0).Build()).Error()
	}), transient}
	closed := dialRedis(t, at.Host)
	closed.Close()
	rows["client that was closed"] = provoked{do(ctx, closed, "GET", key), transient}
	rows.check(t)
}

func TestRedisServerErrors(t *testing.T) {
	t.Parallel()
	testenv.NeedProgram(t, "redis-server")
	ctx := t.Context()
	full := dialRedis(t, spawnRedis(t))
	testenv.Must(t, do(ctx, full, "CONFIG", "SET", "maxmemory-policy", "noeviction"))
	testenv.Must(t, do(ctx, full, "CONFIG", "SET", "maxmemory", "1"))
	replica := dialRedis(t, spawnRedis(t))
	testenv.Must(t, do(ctx, replica, "REPLICAOF", "127.0.0.1", "1"))
	alone := dialRedis(t, spawnRedis(t))
	testenv.Must(t, do(ctx, alone, "CONFIG", "SET", "min-replicas-to-write", "1"))
	busy := spawnRedis(t)
	stuck, asking := dialRedis(t, busy), dialRedis(t, busy)
	testenv.Must(t, do(ctx, stuck, "CONFIG", "SET", "busy-reply-threshold", "50"))
	done := make(chan error, 1)
	go func() { done <- do(ctx, stuck, "EVAL", "while true do end", "0") }()
	var busyErr error
	for busyErr == nil {
		busyErr = do(ctx, asking, "SET", "x", "x")
		time.Sleep(20 * time.Millisecond)
	}
	testenv.Must(t, do(ctx, asking, "SCRIPT", "KILL"))
	killed := <-done
	if killed == nil {
		t.Error("the script has ended before it was killed")
	}
	table{
		"out of memory":             {do(ctx, full, "SET", "x", "x"), transient},
		"out of memory in a script": {do(ctx, full, "EVAL", "return redis.call('SET', KEYS[1], 'x')", "1", "x"), transient},
		"read-only replica":         {do(ctx, replica, "SET", "x", "x"), transient},
		"replica without a master":  {do(ctx, dialStale(t, replica), "GET", "x"), transient},
		"too few replicas":          {do(ctx, alone, "SET", "x", "x"), transient},
		"busy with a script":        {busyErr, transient},
		"script killed":             {killed, transient},
	}.check(t)
}

// dialStale makes a replica refuse to answer from old data.
func dialStale(t testing.TB, c rueidis.Client) rueidis.Client {
	t.Helper()
	testenv.Must(t, do(t.Context(), c, "CONFIG", "SET", "replica-serve-stale-data", "no"))
	return c
}

// spawnRedis starts a server that ends with the test.
func spawnRedis(t testing.TB) string {
	t.Helper()
	port := strconv.Itoa(testenv.Port(t))
	addr := net.JoinHostPort("127.0.0.1", port)
	cmd := exec.CommandContext(context.Background(), "redis-server", "--bind", "127.0.0.1", "--port", port, "--dir", t.TempDir(), "--save", "")
	var output bytes.Buffer
	cmd.Stdout = &output
	cmd.Stderr = &output
	testenv.Must(t, cmd.Start())

	exited := make(chan struct{})
	go func() {
		defer close(exited)
		_ = cmd.Wait()
	}()
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		<-exited
	})

	for {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			_ = c.Close()
			return addr
		}
		select {
		case <-exited:
			t.Fatalf("redis-server exited before it accepted a connection (%v):\n%s", cmd.ProcessState, &output)
		case <-time.After(5 * time.Millisecond):
		}
	}
}
