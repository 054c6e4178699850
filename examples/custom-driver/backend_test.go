package boltdriver_test

import (
	"path/filepath"
	"testing"

	"go.etcd.io/bbolt"

	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/conformance/kvtest"
	idemkv "github.com/idem-go/idem/drivers/kv"
	boltdriver "github.com/idem-go/idem/examples/custom-driver"
)

func TestBackend(t *testing.T) {
	t.Parallel()
	kvtest.Run(t, kvtest.Config{Open: open})
}

func TestHistories(t *testing.T) {
	t.Parallel()
	histories.Check(t, kvtest.Config{Open: open}.Harness(), histories.Options{})
}

func open(t testing.TB) idemkv.Backend {
	t.Helper()
	db, err := bbolt.Open(filepath.Join(t.TempDir(), "idem.db"), 0o600, &bbolt.Options{NoSync: true}) // never NoSync in production
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })

	backend, err := boltdriver.New(db)
	if err != nil {
		t.Fatal(err)
	}
	return backend
}
