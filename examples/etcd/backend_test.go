package etcddriver_test

import (
	"sync"
	"testing"

	clientv3 "go.etcd.io/etcd/client/v3"

	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/conformance/kvtest"
	idemkv "github.com/idem-go/idem/drivers/kv"
	etcddriver "github.com/idem-go/idem/examples/etcd"
	"github.com/idem-go/idem/examples/etcd/etcdtest"
	"github.com/idem-go/idem/internal/testenv"
)

func TestMain(m *testing.M) {
	testenv.UseMemory()
	m.Run()
}

// One member is much faster, so only `make test-all` runs these two tests on three.

func TestBackend(t *testing.T) {
	t.Parallel()
	cluster := etcdtest.Start(t, testenv.Size(1, 3))
	kvtest.Run(t, config(cluster.Client(0), cluster.Client(1)))
}

func TestHistories(t *testing.T) {
	t.Parallel()
	cluster := etcdtest.Start(t, testenv.Size(1, 3))
	histories.Check(t, config(cluster.Client(0), cluster.Client(1)).Harness(), histories.Options{Histories: testenv.Size(50, 1000)})
}

// config gives each store a prefix of its own. Its first handle uses one client, and its peers the
// other.
func config(first, second clientv3.KV) kvtest.Config {
	var prefixes sync.Map

	peer := func(_ testing.TB, b idemkv.Backend) idemkv.Backend {
		prefix, _ := prefixes.Load(b)
		return etcddriver.New(second, prefix.(string))
	}
	return kvtest.Config{
		Open: func(testing.TB) idemkv.Backend {
			prefix := testenv.UniqueName() + "/"
			backend := etcddriver.New(first, prefix)
			prefixes.Store(backend, prefix)
			return backend
		},
		Peer:   peer,
		Reopen: peer,
	}
}
