//go:build snippets

package guide

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"time"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/transports/idemhttp"
)

type Order struct{ Amount int }

var (
	ctx        context.Context
	server     *http.Server
	payments   *idem.Operation
	charge     func(context.Context) (string, error)
	customerOf func(*http.Request) string

	ErrDeclined error
	provider    struct {
		Charge func(ctx context.Context, key string, cents int) (string, error)
	}
)
