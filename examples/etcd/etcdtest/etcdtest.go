// Package etcdtest runs a cluster of etcd for a test. It needs the program etcd, which Debian has in the package
// etcd-server.
package etcdtest

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/idem-go/idem/internal/testenv"
)

const (
	members  = 3
	patience = 3 * time.Minute // for an election on a busy machine
)

// Cluster is three processes of etcd on 127.0.0.1. Its methods must not be called concurrently.
type Cluster struct {
	t       testing.TB
	members [members]member
}

type member struct {
	endpoint string
	args     []string
	log      string
	process  *exec.Cmd // nil if it does not run
}

// Start starts a cluster, and waits until it has a leader. The cluster ends with the test.
func Start(t testing.TB) *Cluster {
	t.Helper()
	testenv.NeedProgram(t, "etcd")
	dir := t.TempDir()

	var peers, named [members]string
	for i := range peers {
		peers[i] = "http://" + testenv.Address(t)
		named[i] = fmt.Sprintf("m%d=%s", i, peers[i])
	}

	c := &Cluster{t: t}
	for i := range c.members {
		name := fmt.Sprint("m", i)
		endpoint := "http://" + testenv.Address(t)
		c.members[i] = member{endpoint: endpoint, log: filepath.Join(dir, name+".log"), args: []string{
			"--name", name, "--data-dir", filepath.Join(dir, name), "--initial-cluster", strings.Join(named[:], ","),
			"--listen-client-urls", endpoint, "--advertise-client-urls", endpoint,
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
		}}
	}
	t.Cleanup(func() {
		for i := range c.members {
			c.members[i].kill()
		}
	})

	c.Restart()
	return c
}

// Client returns a client that uses the given members, from 0 to 2, or all if there are none. It is closed when the test ends.
func (c *Cluster) Client(only ...int) *clientv3.Client {
	c.t.Helper()
	if len(only) == 0 {
		only = []int{0, 1, 2}
	}
	config := clientv3.Config{Logger: zap.NewNop()}
	for _, i := range only {
		config.Endpoints = append(config.Endpoints, c.members[i].endpoint)
	}

	client, err := clientv3.New(config)
	testenv.Must(c.t, err)
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

// KillLeader ends the leader at once, as a crash would.
func (c *Cluster) KillLeader() {
	c.t.Helper()
	c.members[c.await()].kill()
}

// Restart starts the members that do not run, and waits until all of them answer.
func (c *Cluster) Restart() {
	c.t.Helper()
	for i := range c.members {
		if m := &c.members[i]; m.process == nil {
			testenv.Must(c.t, m.start())
		}
	}
	c.await()
}

// await waits until all running members answer reads, and one of them leads. It returns that one.
func (c *Cluster) await() (leader int) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()

	for polls := time.Tick(50 * time.Millisecond); ctx.Err() == nil; <-polls {
		leader = -1
		answered := true
		for i, m := range c.members {
			if m.process == nil {
				continue
			}
			leads, err := m.leads(ctx)
			answered = answered && err == nil
			if leads {
				leader = i
			}
		}
		if answered && leader >= 0 {
			return leader
		}
	}

	log, _ := os.ReadFile(c.members[0].log)
	c.t.Fatalf("etcd has no leader after %v; the log of its first member ends with:\n%s", patience, log[max(len(log)-2000, 0):])
	return 0
}

// leads reports whether the member is the leader. It returns an error unless the member can answer a read.
func (m *member) leads(ctx context.Context) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	client, err := clientv3.New(clientv3.Config{Endpoints: []string{m.endpoint}, Logger: zap.NewNop()})
	if err != nil {
		return false, err
	}
	defer client.Close()

	if _, err := client.Get(ctx, "ready"); err != nil {
		return false, err
	}
	status, err := client.Status(ctx, m.endpoint)
	return err == nil && status.Leader == status.Header.GetMemberId(), err
}

func (m *member) start() error {
	log, err := os.Create(m.log)
	if err != nil {
		return err
	}
	defer log.Close()

	process := exec.CommandContext(context.Background(), "etcd", m.args...) //nolint:gosec // the arguments are our own
	process.Stderr = log
	if err := process.Start(); err != nil {
		return err
	}
	m.process = process
	return nil
}

func (m *member) kill() {
	if m.process != nil {
		_ = m.process.Process.Kill()
		_ = m.process.Wait() // it reports the signal
		m.process = nil
	}
}
