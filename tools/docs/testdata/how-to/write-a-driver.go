package guide

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/faults"
	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/conformance/kvtest"
	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
)

var (
	backend idemkv.Backend
	ctx     context.Context

	serverAddr string
)

func openEmptyStore(testing.TB) driver.Driver

type store struct {
	driver.Driver
	clockOffset func() time.Duration
}

func connectToEmptyStore(t testing.TB, addr string) *store
func openPeer(testing.TB, driver.Driver) driver.Driver
func reopen(testing.TB, idemkv.Backend) idemkv.Backend
func writeEffect(ctx context.Context, id string) error
func countEffects(ctx context.Context, id string) (int, error)

type mapBackend struct {
	idemkv.Backend
	values map[string]string
}
