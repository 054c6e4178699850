package idemredis_test

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/internal/testenv"
)

// server is a Redis server for a single test that needs special settings or kills the server.
type server struct {
	t     testing.TB
	dir   string
	port  int
	first []string // arguments before all others: a file of settings
	args  []string
	cmd   *exec.Cmd
}

// durable contains the settings of a server that loses no acknowledged writes.
var durable = []string{"--appendonly", "yes", "--appendfsync", "always"}

// spawn starts a server and stops it when the test ends.
func spawn(t testing.TB, args ...string) *server {
	t.Helper()
	testenv.NeedProgram(t, "redis-server")
	s := &server{t: t, dir: t.TempDir(), port: testenv.Port(t), args: args}
	t.Cleanup(s.kill)
	s.start()
	return s
}

func (s *server) addr() string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(s.port)) }

func (s *server) start() {
	s.t.Helper()
	log, err := os.OpenFile(filepath.Join(s.dir, "log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	testenv.Must(s.t, err)
	defer func() { _ = log.Close() }()
	args := append(slices.Clone(s.first), "--bind", "127.0.0.1", "--port", strconv.Itoa(s.port), "--dir", s.dir, "--save", "")
	args = append(args, s.args...)
	s.cmd = exec.CommandContext(context.Background(), "redis-server", args...)
	s.cmd.Stdout, s.cmd.Stderr = log, log
	testenv.Must(s.t, s.cmd.Start())
	s.await()
}

// await waits until the server answers.
func (s *server) await() {
	s.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(5 * time.Millisecond) {
		if ping(s.addr()) == nil {
			return
		}
		if time.Now().After(deadline) {
			text, _ := os.ReadFile(filepath.Join(s.dir, "log"))
			s.t.Fatalf("the server does not answer:\n%s", text)
		}
	}
}

// ping sends PING without a Redis client, because a client would retry.
func ping(addr string) error {
	c, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(time.Second))
	if _, err = c.Write([]byte("PING\r\n")); err != nil {
		return err
	}
	answer := make([]byte, 7)
	if _, err = c.Read(answer); err == nil && string(answer) != "+PONG\r\n" {
		err = errors.New(string(answer))
	}
	return err
}

// kill kills the process.
func (s *server) kill() {
	if s.cmd != nil {
		_ = s.cmd.Process.Kill()
		_ = s.cmd.Wait()
		s.cmd = nil
	}
}

func (s *server) options() rueidis.ClientOption {
	return small(rueidis.ClientOption{InitAddress: []string{s.addr()}, ForceSingleClient: true})
}

func (s *server) dial() rueidis.Client {
	s.t.Helper()
	return dial(s.t, s.options())
}

// do sends a command. The test fails if the server returns an error.
func do(t testing.TB, c rueidis.Client, words ...string) rueidis.RedisResult {
	t.Helper()
	res := c.Do(t.Context(), c.B().Arbitrary(words...).Build())
	if err := res.Error(); err != nil && !rueidis.IsRedisNil(err) {
		t.Fatalf("%v: %v", words, err)
	}
	return res
}
