// Package etcdtest runs an etcd cluster for a test. It needs the etcd binary, which Debian ships in
// the etcd-server package.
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

	"github.com/idem-go/idem/internal/base/wait"
	"github.com/idem-go/idem/internal/testenv"
)

const (
	patience = 3 * time.Minute // for an election on a busy machine
	calm     = 3 * time.Second // between the return of a member and the next kill
)

// Cluster is a group of etcd processes on 127.0.0.1.
type Cluster struct {
	t       testing.TB
	members []member
}

type member struct {
	endpoint string
	args     []string
	log      string
	process  *exec.Cmd // nil if it does not run
}

// Start starts a cluster, and waits until it has a leader. The cluster ends with the test.
func Start(t testing.TB, members int) *Cluster {
	t.Helper()
	testenv.NeedProgram(t, "etcd")
	dir := t.TempDir()

	peers := make([]string, members)
	named := make([]string, members)
	for i := range peers {
		peers[i] = "http://" + testenv.Address(t)
		named[i] = fmt.Sprintf("m%d=%s", i, peers[i])
	}

	c := &Cluster{t: t, members: make([]member, members)}
	for i := range c.members {
		name := fmt.Sprint("m", i)
		endpoint := "http://" + testenv.Address(t)
		c.members[i] = member{endpoint: endpoint, log: filepath.Join(dir, name+".log"), args: []string{
			"--name", name, "--data-dir", filepath.Join(dir, name), "--initial-cluster", strings.Join(named, ","),
			"--listen-client-urls", endpoint, "--advertise-client-urls", endpoint,
			"--listen-peer-urls", peers[i], "--initial-advertise-peer-urls", peers[i],
		}}
	}
	t.Cleanup(func() {
		for i := range c.members {
			c.members[i].kill()
		}
	})

	testenv.Must(t, c.startAll())
	return c
}

// Client returns a client connected to a single member. Member numbers wrap around.
func (c *Cluster) Client(member int) *clientv3.Client {
	c.t.Helper()
	return c.connect(c.members[member%len(c.members)].endpoint)
}

// ClientOfAll returns a client that can use any running member.
func (c *Cluster) ClientOfAll() *clientv3.Client {
	c.t.Helper()
	endpoints := make([]string, 0, len(c.members))
	for i := range c.members {
		endpoints = append(endpoints, c.members[i].endpoint)
	}
	return c.connect(endpoints...)
}

func (c *Cluster) connect(endpoints ...string) *clientv3.Client {
	c.t.Helper()
	client, err := clientv3.New(clientv3.Config{Endpoints: endpoints, Logger: zap.NewNop()})
	testenv.Must(c.t, err)
	c.t.Cleanup(func() { _ = client.Close() })
	return client
}

// KillLeader simulates a crash of the leader, restarts it once the others elect a new one, and
// waits for all members to respond. It must not be called concurrently.
func (c *Cluster) KillLeader() error {
	leader, err := c.await()
	if err != nil {
		return err
	}
	c.members[leader].kill()
	if _, err := c.await(); err != nil {
		return err
	}
	return c.startAll()
}

// KeepKillingLeaders calls [Cluster.KillLeader] in the background, immediately and then every few
// seconds until the test ends.
func (c *Cluster) KeepKillingLeaders() {
	ended := make(chan struct{})
	c.t.Cleanup(func() { <-ended })
	go func() {
		defer close(ended)
		for kills := 1; ; kills++ {
			if err := c.KillLeader(); err != nil {
				c.t.Error(err)
				return
			}
			if !wait.Sleep(c.t.Context(), calm) {
				c.t.Logf("the leader was killed %d times", kills)
				return
			}
		}
	}()
}

// startAll starts the members that do not run, and waits until all of them answer.
func (c *Cluster) startAll() error {
	for i := range c.members {
		if m := &c.members[i]; m.process == nil {
			if err := m.start(); err != nil {
				return err
			}
		}
	}
	_, err := c.await()
	return err
}

// await waits until all running members answer reads, and one of them leads. It returns that one.
func (c *Cluster) await() (leader int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()

	limits := wait.Backoff{First: time.Second, Longest: patience / 4} // a busy machine needs more than the first
	for try := 1; wait.Sleep(ctx, 50*time.Millisecond); try++ {
		leader = -1
		answered := true
		for i, m := range c.members {
			if m.process == nil {
				continue
			}
			leads, err := m.leads(ctx, limits.After(try))
			answered = answered && err == nil
			if leads {
				leader = i
			}
		}
		if answered && leader >= 0 {
			return leader, nil
		}
	}

	log, _ := os.ReadFile(c.members[0].log)
	return 0, fmt.Errorf("etcd has no leader after %v; the log of its first member ends with:\n%s", patience, log[max(len(log)-2000, 0):])
}

// leads reports whether the member is the leader. It returns an error unless the member can answer
// a read.
func (m *member) leads(ctx context.Context, limit time.Duration) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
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
