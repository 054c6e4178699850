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
	kvtest.Run(t, kvtest.Config{
		Open:   open,   // a new, empty store each time
		Reopen: reopen, // closes the store, and opens the same data again
	})
}

func TestHistories(t *testing.T) {
	t.Parallel()
	histories.Check(t, kvtest.Config{Open: open}.Harness(), histories.Options{})
}

// fileBackend remembers its database, so that reopen can close it.
type fileBackend struct {
	*boltdriver.Backend

	db *bbolt.DB
}

func open(t testing.TB) idemkv.Backend {
	t.Helper()
	return openFile(t, filepath.Join(t.TempDir(), "idem.db"))
}

func reopen(t testing.TB, b idemkv.Backend) idemkv.Backend {
	t.Helper()
	db := b.(fileBackend).db
	path := db.Path()
	if err := db.Close(); err != nil {
		t.Fatal(err)
	}
	return openFile(t, path)
}

func openFile(t testing.TB, path string) fileBackend {
	t.Helper()
	db, err := bbolt.Open(path, 0o600, &bbolt.Options{NoSync: true}) // never NoSync in production
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = db.Close() })

	backend, err := boltdriver.New(db)
	if err != nil {
		t.Fatal(err)
	}
	return fileBackend{backend, db}
}
