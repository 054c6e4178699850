//go:build snippets

package guide

import (
	"errors"
	"net/http"

	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/driver"
)

var (
	mux   *http.ServeMux
	store driver.Driver
)

var login func(http.Handler) http.Handler
