package guide

import (
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemhttp"
)

var (
	payments    *idem.Operation
	finishLater func(context.Context, Order) error
)

var (
	cutoff     time.Time
	createdAt  func(*http.Request) (time.Time, error)
	middleware func(http.Handler) http.Handler
	oldHandler http.Handler
	s          struct {
		pay    func()
		handle func(func()) http.HandlerFunc
	}
)
