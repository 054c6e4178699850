package idemtest

import (
	"maps"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

func TestStoreThatAllowsForClockSkewGivesTheSameVerdicts(t *testing.T) {
	t.Parallel()
	skewed := WithStore(func(tb testing.TB) driver.Driver {
		tb.Helper()
		store, err := idemkv.New(new(kvmem.Backend))
		testenv.Must(tb, err)
		return store
	})
	for _, name := range []string{"step alone", "reconciler that guesses", "resumed function needs its caller"} {
		synctest.Test(t, func(t *testing.T) {
			for _, faulty := range []bool{false, true} {
				build := mistakes[name].as(faulty)
				if got, want := reports(t, build, skewed), reports(t, build); !maps.Equal(got, want) {
					t.Errorf("%s, faulty: %v: got %v, want %v", name, faulty, got, want)
				}
			}
		})
	}
}
