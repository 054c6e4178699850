//go:build snippets

package guide

import (
	"errors"
	"net/http"

	"github.com/gin-gonic/gin"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/transports/idemgin"
	"github.com/idem-go/idem/transports/idemhttp"
	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)

var (
	store        driver.Driver
	payments     *idem.Operation
	authenticate func(http.Handler) http.Handler
	mux          *http.ServeMux
	pay          http.HandlerFunc
	charge       func(*http.Request) error
	tenantOf     func(*http.Request) (string, error)
	app          *gin.Engine
	logIn        gin.HandlerFunc
	ErrDeclined  error
)
