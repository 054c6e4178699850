package guide

import (
	"context"
	"encoding/json"
	"net/http"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

func ship(ctx context.Context, key, order string) error

type inbox struct {
	jobs   *idem.Operation
	accept func(context.Context, event) error
}

func newInbox(driver.Driver, *idem.Operation, func(context.Context, string, string) error) *inbox

var (
	ctx        context.Context
	store      driver.Driver
	deliveries *idem.Operation
	mux        *http.ServeMux
	ended      chan error
	secret     string
	secrets    map[string]string
)
