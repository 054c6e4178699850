package idemgoredis

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
)

// These addresses only name the nodes. No connection is ever made to them. They have no host,
// because go-redis 9.19 would remove a loopback address.
const (
	firstMaster  = ":1"
	secondMaster = ":2"
	emptyMaster  = ":3" // it has no slots yet
)

// fakeCluster has two masters with half of the slots each. Every node replies with its own address.
type fakeCluster struct {
	slotsErr error

	mu    sync.Mutex
	nodes map[string]*redis.Client
}

func (f *fakeCluster) client(t *testing.T) clusterClient {
	t.Helper()
	f.nodes = map[string]*redis.Client{}
	client := redis.NewClusterClient(&redis.ClusterOptions{
		MinIdleConns: 1,
		NewClient:    f.newNode,
		Dialer: func(context.Context, string, string) (net.Conn, error) {
			conn, _ := net.Pipe()
			return conn, nil
		},
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{
				{Start: 0, End: 8191, Nodes: []redis.ClusterNode{{Addr: firstMaster}}},
				{Start: 8192, End: 16383, Nodes: []redis.ClusterNode{{Addr: secondMaster}}},
			}, f.slotsErr
		},
	})
	t.Cleanup(func() { testenv.Must(t, client.Close()) })
	return clusterClient{client: client, contextReadDetector: newContextReadDetector()}
}

func (f *fakeCluster) newNode(options *redis.Options) *redis.Client {
	node := redis.NewClient(options)
	node.AddHook(hookServer(func(_ context.Context, commands []redis.Cmder, _ bool) error {
		for _, command := range commands {
			command.(noRetryCmd).SetVal(options.Addr)
		}
		return nil
	}))

	f.mu.Lock()
	defer f.mu.Unlock()
	f.nodes[options.Addr] = node
	return node
}

var waitForReplica = idemredis.Command{"WAIT", "1", "0"}

func TestWaitGoesToTheMasterOfItsClaim(t *testing.T) {
	t.Parallel()
	client := new(fakeCluster).client(t)
	for key, master := range map[string]string{"b": firstMaster, "a": secondMaster} { // in the slots 3300 and 15495
		got := client.DoOnOneConn(t.Context(), scriptOn(key), waitForReplica)
		if want := []idemredis.Reply{{Value: master}, {Value: master}}; !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", key, got, want)
		}
	}
}

func TestNodeWithoutSlotsIsReachedThroughATemporaryClient(t *testing.T) {
	t.Parallel()
	var cluster fakeCluster
	got, err := cluster.client(t).DoOnNode(t.Context(), emptyMaster, scriptOn("a"), waitForReplica)
	if want := []idemredis.Reply{{Value: emptyMaster}, {Value: emptyMaster}}; err != nil || !slices.Equal(got, want) {
		t.Fatalf("got %v and %v, want %v", got, err, want)
	}

	temporary := cluster.nodes[emptyMaster]
	if o := temporary.Options(); o.MinIdleConns != 0 || o.Protocol != 2 {
		t.Errorf("got %d spare connections and RESP%d, want none, and no push messages", o.MinIdleConns, o.Protocol)
	}
	if err := temporary.Close(); !errors.Is(err, redis.ErrClosed) {
		t.Errorf("closing the temporary client returned %v, want ErrClosed", err)
	}
}

func TestNodesHasAClientForEachMaster(t *testing.T) {
	t.Parallel()
	nodes, err := new(fakeCluster).client(t).Nodes(t.Context())
	if got, want := slices.Sorted(maps.Keys(nodes)), []string{firstMaster, secondMaster}; err != nil || !slices.Equal(got, want) {
		t.Fatalf("got %q and %v, want %q", got, err, want)
	}
	for addr, node := range nodes {
		if got := node.Do(t.Context(), idemredis.Command{"INFO"})[0]; got.Value != addr {
			t.Errorf("got %v, want a reply from %s", got, addr)
		}
	}
}

func TestEveryRequestFailsWhileTheSlotsAreUnknown(t *testing.T) {
	t.Parallel()
	client := (&fakeCluster{slotsErr: errServerDown}).client(t)
	got := client.DoOnOneConn(t.Context(), scriptOn("a"), waitForReplica)
	if want := []idemredis.Reply{{Err: errServerDown}, {Err: errServerDown}}; !slices.Equal(got, want) {
		t.Errorf("DoOnOneConn returned %v, want %v", got, want)
	}
	if _, err := client.DoOnNode(t.Context(), emptyMaster, scriptOn("a")); !errors.Is(err, errServerDown) {
		t.Errorf("DoOnNode returned %v, want %v", err, errServerDown)
	}
	if _, err := client.Nodes(t.Context()); !errors.Is(err, errServerDown) {
		t.Errorf("Nodes returned %v, want %v", err, errServerDown)
	}
}

// deadlineConn remembers until when its client last waited for a reply.
type deadlineConn struct {
	net.Conn

	deadline time.Time
}

func (c *deadlineConn) SetReadDeadline(t time.Time) error {
	if !t.IsZero() {
		c.deadline = t
	}
	return c.Conn.SetReadDeadline(t)
}

func TestWaitMayOutlastTheReadTimeoutUntilItsDeadline(t *testing.T) {
	t.Parallel()
	options, err := redis.ParseURL(testenv.Backend(t, testenv.Redis))
	testenv.Must(t, err)
	var conn deadlineConn
	options.ReadTimeout = time.Hour
	options.Dialer = func(ctx context.Context, network, addr string) (_ net.Conn, err error) {
		conn.Conn, err = new(net.Dialer).DialContext(ctx, network, addr)
		return &conn, err
	}
	client := redis.NewClient(options)
	t.Cleanup(func() { testenv.Must(t, client.Close()) })

	limited, cancel := context.WithTimeout(t.Context(), 5*time.Hour)
	defer cancel()
	for ctx, want := range map[context.Context]time.Duration{t.Context(): time.Hour, limited: 5 * time.Hour} {
		reply := singleNodeClient{client: client}.DoOnOneConn(ctx, idemredis.Command{"PING"})[0]
		if got := time.Until(conn.deadline).Round(time.Hour); reply.Err != nil || got != want {
			t.Errorf("got %v and %v for the reply, want %v", reply.Err, got, want)
		}
	}
}
