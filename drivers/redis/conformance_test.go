package idemredis_test

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/network"
	"github.com/idem-go/idem/internal/testenv/servers/rediskeys"
	"github.com/idem-go/idem/internal/testenv/servers/storeclock"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	conform(t, standalone(t))
}

func TestConformanceOnValkey(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the suite on Valkey")
	conform(t, valkey(t))
}

func TestConformanceOnACluster(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the suite on a cluster")
	conform(t, cluster(t))
}

func TestConformanceBehindSentinel(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the suite behind Sentinel")
	o := several(t, testenv.RedisSentinel)
	o.Sentinel.MasterSet = "idem"
	conform(t, o)
}

// conform runs the suite with two clients.
func conform(t *testing.T, o rueidis.ClientOption) {
	t.Helper()
	h := &harness{option: o}
	h.first = h.dial(t, o, new(net.Dialer).DialContext)
	h.second = h.dial(t, o, new(net.Dialer).DialContext)
	conformance.Run(t, conformance.Harness{
		Open: h.open, Peer: h.peer, Reopen: h.peer, Skewed: h.skewed, Contains: h.contains, Remote: h.remote,
		Advance: h.clocks.Advance, Name: "Redis", Report: "../../conformance/REPORT.md",
	})
}

// harness opens stores on one of two clients.
type harness struct {
	option        rueidis.ClientOption
	first, second rueidis.Client
	prefixes      sync.Map // by driver
	clocks        storeclock.Redis
}

// dial opens a client whose scripts see the clocks of the cases.
func (h *harness) dial(t testing.TB, o rueidis.ClientOption, connect storeclock.DialFunc) rueidis.Client {
	t.Helper()
	connect = h.clocks.Dialer(connect)
	o.DialCtxFn = func(ctx context.Context, addr string, _ *net.Dialer, _ *tls.Config) (net.Conn, error) {
		return connect(ctx, "tcp", addr)
	}
	return dial(t, o)
}

func (h *harness) eval(t testing.TB, script string, keys []string, arg string) {
	t.Helper()
	commands := make([]rueidis.Completed, len(keys))
	for i, key := range keys {
		commands[i] = h.first.B().Eval().Script(script).Numkeys(1).Key(key).Arg(arg).Build()
	}
	for _, reply := range h.first.DoMulti(t.Context(), commands...) {
		testenv.Must(t, reply.Error())
	}
}

func (h *harness) open(t testing.TB) driver.Driver {
	t.Helper()
	prefix := newPrefix()
	h.clocks.Add(t, prefix, h.eval)
	return h.store(t, h.first, prefix)
}

// peer opens a store with the records of d, as another process would do.
func (h *harness) peer(t testing.TB, d driver.Driver) driver.Driver {
	t.Helper()
	prefix, _ := h.prefixes.Load(d)
	return h.store(t, h.second, prefix.(string))
}

func (h *harness) contains(t testing.TB, d driver.Driver, text []byte) bool {
	t.Helper()
	prefix, _ := h.prefixes.Load(d)
	return rediskeys.Contain(t, h.first, prefix.(string), text)
}

// skewed is like peer, but opens a new client.
func (h *harness) skewed(t testing.TB, d driver.Driver) driver.Driver {
	t.Helper()
	prefix, _ := h.prefixes.Load(d)
	return h.store(t, h.dial(t, h.option, new(net.Dialer).DialContext), prefix.(string))
}

// remote is like skewed, but the client is behind a network that can go silent.
func (h *harness) remote(t testing.TB, d driver.Driver) (driver.Driver, conformance.Network) {
	t.Helper()
	n := network.New(t)
	o := h.option
	o.ConnWriteTimeout = 3 * time.Second // only this makes rueidis replace a connection that several requests share
	prefix, _ := h.prefixes.Load(d)
	return h.store(t, h.dial(t, o, n.DialContext), prefix.(string)), n
}

func (h *harness) store(t testing.TB, c rueidis.Client, prefix string) driver.Driver {
	t.Helper()
	// Outcomes of 512 MiB, the default limit, would delay the other tests on this server.
	s, err := idemredis.New(c, idemredis.WithPrefix(prefix), idemredis.WithMaxOutcome(18<<20))
	testenv.Must(t, err)
	h.prefixes.Store(s, prefix)
	return s
}
