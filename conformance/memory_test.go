package conformance

import (
	"testing"

	"github.com/idem-go/idem/driver"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/leaks"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m) }

func openMemory(t testing.TB) driver.Driver {
	d, err := idemmemory.New()
	testenv.Must(t, err)
	return d
}

func BenchmarkMemory(b *testing.B) { RunBenchmarks(b, Harness{Open: openMemory}) }

func TestMemory(t *testing.T) {
	t.Parallel()
	t.Run("in a bubble", func(t *testing.T) {
		t.Parallel()
		Run(t, Harness{Open: openMemory, Bubble: true, Name: "Memory", Report: "../conformance/REPORT.md"})
	})
	t.Run("in real time", func(t *testing.T) {
		t.Parallel()
		Run(t, Harness{Open: openMemory, Name: "Memory"})
	})
}
