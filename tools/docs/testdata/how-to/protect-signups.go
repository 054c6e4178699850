package guide

import (
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/transports/idemhttp"
)

var (
	store  driver.Driver
	secret []byte
	mux    *http.ServeMux
	signUp http.HandlerFunc
)
