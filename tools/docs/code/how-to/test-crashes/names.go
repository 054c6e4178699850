//go:build snippets

package guide

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"

	"github.com/jmoiron/sqlx"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/idemtest"
	"github.com/idem-go/idem/transports/idemhttp"
)

var Deposit func(http.ResponseWriter, *http.Request) error
