package etcddriver_test

import (
	"sync"
	"testing"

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

func TestBackend(t *testing.T) {
	cluster := etcdtest.Start(t)
	kvtest.Run(t, config(cluster))
}

func TestHistories(t *testing.T) {
	cluster := etcdtest.Start(t)
	histories.Check(t, config(cluster).Harness(), histories.Options{Histories: testenv.Size(50, 1000)})
}

// config gives each store a prefix of its own. Its first handle asks one member of the cluster, and its peers another.
func config(cluster *etcdtest.Cluster) kvtest.Config {
	first := cluster.Client(0)
	second := cluster.Client(1)
	var prefixes sync.Map

	return kvtest.Config{
		Open: func(testing.TB) idemkv.Backend {
			prefix := testenv.UniqueName() + "/"
			backend := etcddriver.New(first, prefix)
			prefixes.Store(backend, prefix)
			return backend
		},
		Peer: func(_ testing.TB, b idemkv.Backend) idemkv.Backend {
			prefix, _ := prefixes.Load(b)
			return etcddriver.New(second, prefix.(string))
		},
	}
}
