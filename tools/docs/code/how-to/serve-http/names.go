//go:build snippets

package guide

import (
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemhttp"
)

var (
	payments     *idem.Operation
	protect      func(http.Handler) http.Handler
	authenticate func(http.Handler) http.Handler
	mux          *http.ServeMux
	pay          http.HandlerFunc
	tenantOf     func(*http.Request) (string, error)
)
