//go:build snippets

package guide

import (
	"context"
	"net/http"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

func ship(ctx context.Context, key, order string) error

var (
	ctx        context.Context
	store      driver.Driver
	deliveries *idem.Operation
	mux        *http.ServeMux
	ended      chan error
	secret     string
	secrets    map[string]string
)
