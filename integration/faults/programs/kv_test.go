package programs

import (
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/bbolt"

	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
	boltdriver "github.com/idem-go/idem/examples/custom-driver"
	etcddriver "github.com/idem-go/idem/examples/etcd"
	"github.com/idem-go/idem/examples/etcd/etcdtest"
	"github.com/idem-go/idem/internal/testenv"
)

// skew is how far the clocks of the two processes differ. A pause of a program outlasts a lease and
// twice the skew.
const skew = soon / 2

// backends are the examples of package idemkv on which the recovery programs run.
var backends = map[testenv.Name]func(testing.TB) idemkv.Backend{
	"bbolt": boltBackend,
	"etcd": func(t testing.TB) idemkv.Backend {
		t.Helper()
		testenv.SkipUnlessAll(t, "bbolt runs the same driver")
		return etcdBackend(t)
	},
}

func boltBackend(t testing.TB) idemkv.Backend {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "idem.db"), 0o600, &bbolt.Options{NoSync: true})
	testenv.Must(t, err)
	t.Cleanup(func() { _ = db.Close() })
	backend, err := boltdriver.New(db)
	testenv.Must(t, err)
	return backend
}

func etcdBackend(t testing.TB) idemkv.Backend {
	t.Helper()
	return etcddriver.New(etcdtest.Start(t, testenv.Size(1, 3)).ClientOfAll(), "idem/")
}

func openBolt(t testing.TB) *store {
	t.Helper()
	return openKV(t, boltBackend(t))
}

func openEtcd(t testing.TB) *store {
	t.Helper()
	return openKV(t, etcdBackend(t))
}

func openFailingEtcd(t testing.TB) *store {
	t.Helper()
	testenv.SkipUnlessAll(t, "each election takes seconds")
	cluster := etcdtest.Start(t, 3)
	backend := etcddriver.New(cluster.ClientOfAll(), "idem/")
	cluster.KeepKillingLeaders()
	return openKV(t, backend)
}

// openKV returns a store whose second process has a clock that is ahead by the whole skew.
func openKV(t testing.TB, b idemkv.Backend) *store {
	t.Helper()
	d := newKV(t, b, time.Now)
	ahead := newKV(t, b, func() time.Time { return time.Now().Add(skew) })
	return &store{drivers: [2]driver.Driver{d, d}, ahead: ahead}
}

func newJumpingKV(t testing.TB, b idemkv.Backend) jumpFunc {
	t.Helper()
	var ahead atomic.Int64
	d := newKV(t, b, func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) })
	return func(by time.Duration) driver.Driver {
		ahead.Add(int64(by))
		return d
	}
}

func newKV(t testing.TB, b idemkv.Backend, clock func() time.Time) driver.Driver {
	t.Helper()
	d, err := idemkv.New(b, idemkv.WithClock(clock), idemkv.WithClockSkew(skew))
	testenv.Must(t, err)
	return d
}
