package guide

import (
	"context"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemtest"
)

type Receipt struct{}

type Order struct {
	ID        string
	CreatedAt time.Time
}

var (
	t         *testing.T
	build     func(*idemtest.Process) idemtest.Call
	orderKey  idem.KeyFunc[Order]
	ctx       context.Context
	key       string
	order     Order
	cutoff    time.Time
	payments  *idem.Operation
	oldRecord func(ctx context.Context, key string) (Receipt, bool, error)
	charge    func(ctx context.Context, order Order) (Receipt, error)
)

var _, _ = strconv.Atoi, strings.Cut
