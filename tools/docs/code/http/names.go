//go:build snippets

package guide

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemhttp"
	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)

var (
	ctx          context.Context
	principal    string
	payments     *idem.Operation
	protect      func(http.Handler) http.Handler
	authenticate func(http.Handler) http.Handler
	mux          *http.ServeMux
	pay          http.HandlerFunc
	tenantOf     func(*http.Request) (string, error)
	userOf       func(context.Context) (string, error)
	url          string
	body         io.Reader
)
