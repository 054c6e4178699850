package guide

import (
	"context"
	"database/sql"
	"net/http"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemhttp"
)

var (
	db     *sql.DB
	ctx    context.Context
	store  driver.Driver
	secret []byte
	mux    *http.ServeMux
	signUp http.HandlerFunc
)
