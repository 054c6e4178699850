package guide

import (
	"context"
	"database/sql"
	"net/http"
	"time"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemhttp"
)

var (
	ctx          context.Context
	db           *sql.DB
	mux          *http.ServeMux
	pay          http.HandlerFunc
	authenticate func(http.Handler) http.Handler
	customerOf   func(*http.Request) (string, error)
)
