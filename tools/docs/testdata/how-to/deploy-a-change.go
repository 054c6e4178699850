package guide

import (
	"context"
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
	t      *testing.T
	build  func(*idemtest.Process) idemtest.Call
	ctx    context.Context
	order  Order
	cutoff time.Time
)
