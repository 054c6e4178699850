package idemredis_test

import (
	"sync"
	"testing"

	"github.com/redis/rueidis"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	"github.com/idem-go/idem/internal/testenv"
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
	h := &harness{option: o, first: dial(t, o), second: dial(t, o)}
	conformance.Run(t, conformance.Harness{
		Open: h.open, Peer: h.peer, Skewed: h.skewed, Name: "Redis", Report: "../../conformance/REPORT.md",
	})
}

// harness opens stores on one of two clients.
type harness struct {
	option        rueidis.ClientOption
	first, second rueidis.Client
	prefixes      sync.Map // by driver
}

func (h *harness) open(t testing.TB) driver.Driver {
	t.Helper()
	return h.store(t, h.first, newPrefix())
}

// peer opens a store with the records of d, as another process would do.
func (h *harness) peer(t testing.TB, d driver.Driver) driver.Driver {
	t.Helper()
	prefix, _ := h.prefixes.Load(d)
	return h.store(t, h.second, prefix.(string))
}

// skewed is like peer, but opens a new client.
func (h *harness) skewed(t testing.TB, d driver.Driver) driver.Driver {
	t.Helper()
	prefix, _ := h.prefixes.Load(d)
	return h.store(t, dial(t, h.option), prefix.(string))
}

func (h *harness) store(t testing.TB, c rueidis.Client, prefix string) driver.Driver {
	t.Helper()
	// Outcomes of 512 MiB, the default limit, would delay the other tests on this server.
	s, err := idemredis.New(c, idemredis.WithPrefix(prefix), idemredis.WithMaxOutcome(18<<20))
	testenv.Must(t, err)
	h.prefixes.Store(s, prefix)
	return s
}
