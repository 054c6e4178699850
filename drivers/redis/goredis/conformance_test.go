package idemgoredis_test

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/redis/go-redis/v9"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
	idemredis "github.com/idem-go/idem/drivers/redis"
	idemgoredis "github.com/idem-go/idem/drivers/redis/goredis"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/network"
	"github.com/idem-go/idem/internal/testenv/servers/storeclock"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "the suite on a second client")
	conform(t, standalone(t))
}

// The package recommends this setting, but a program's existing client often lacks it.
func TestConformanceWithoutContextTimeouts(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it repeats TestConformance")
	options := standalone(t)
	options.ContextTimeoutEnabled = false
	conform(t, options)
}

func TestConformanceOnACluster(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the suite on a cluster")
	conform(t, cluster(t))
}

func TestConformanceBehindSentinel(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "the suite behind Sentinel")
	conform(t, sentinel(t))
}

// conform runs the conformance suite with two clients. The results must be the same as with
// rueidis.
func conform(t *testing.T, o *redis.UniversalOptions) {
	t.Helper()
	var clocks storeclock.Redis
	o.Dialer = clocks.Dialer(new(net.Dialer).DialContext)
	first, second := dial(t, o), dial(t, o)
	eval := func(t testing.TB, script string, keys []string, arg string) {
		t.Helper()
		pipeline := first.Pipeline()
		for _, key := range keys {
			pipeline.Eval(t.Context(), script, []string{key}, arg)
		}
		_, err := pipeline.Exec(t.Context())
		testenv.Must(t, err)
	}
	var prefixes sync.Map // by driver
	store := func(t testing.TB, c redis.UniversalClient, prefix any) driver.Driver {
		t.Helper()
		// Outcomes of 512 MiB, the default limit, would delay the other tests on this server.
		s, err := idemgoredis.New(c, idemredis.WithPrefix(prefix.(string)), idemredis.WithMaxOutcome(18<<20))
		testenv.Must(t, err)
		prefixes.Store(s, prefix)
		return s
	}
	peer := func(t testing.TB, d driver.Driver) driver.Driver {
		t.Helper()
		prefix, _ := prefixes.Load(d)
		return store(t, second, prefix)
	}
	conformance.Run(t, conformance.Harness{
		Open: func(t testing.TB) driver.Driver {
			t.Helper()
			prefix := newPrefix()
			clocks.Add(t, prefix, eval)
			return store(t, first, prefix)
		},
		Advance: clocks.Advance,
		Peer:    peer,
		Reopen:  peer,
		Skewed: func(t testing.TB, d driver.Driver) driver.Driver {
			t.Helper()
			prefix, _ := prefixes.Load(d)
			return store(t, dial(t, o), prefix)
		},
		Remote: func(t testing.TB, d driver.Driver) (driver.Driver, conformance.Network) {
			t.Helper()
			n := network.New(t)
			remote := *o
			remote.Dialer = clocks.Dialer(n.DialContext)
			prefix, _ := prefixes.Load(d)
			return store(t, dial(t, &remote), prefix), n
		},
		Contains: func(t testing.TB, d driver.Driver, text []byte) bool {
			t.Helper()
			prefix, _ := prefixes.Load(d)
			return contains(t, first, prefix.(string), string(text))
		},
		Name: "Redis", Report: "../../../conformance/REPORT.md",
	})
}

// contains reports whether a record whose key has the prefix contains the text.
func contains(t testing.TB, c redis.UniversalClient, prefix, text string) bool {
	t.Helper()
	var found atomic.Bool
	search := func(ctx context.Context, node redis.Cmdable) error {
		keys, err := node.Keys(ctx, prefix+"[0-9]*").Result()
		for _, key := range keys {
			if strings.Contains(c.Get(ctx, key).Val(), text) {
				found.Store(true)
			}
		}
		return err
	}

	if cluster, ok := c.(*redis.ClusterClient); ok {
		testenv.Must(t, cluster.ForEachMaster(t.Context(), func(ctx context.Context, node *redis.Client) error { return search(ctx, node) }))
	} else {
		testenv.Must(t, search(t.Context(), c))
	}
	return found.Load()
}
