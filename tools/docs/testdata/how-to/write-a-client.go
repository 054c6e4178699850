package guide

import (
	"bytes"
	"context"
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/transports/idemhttp"
	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)

var (
	ctx          context.Context
	client       *http.Client
	payment      struct{ Key string }
	url          string
	body         []byte
	store        driver.Driver
	customerOf   func(*http.Request) (string, error)
	authenticate func(http.Handler) http.Handler
	mux          *http.ServeMux
	placeOrder   func(http.ResponseWriter, *http.Request)
)
