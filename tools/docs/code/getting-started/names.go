//go:build snippets

package guide

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"strconv"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
)

type Order struct{ Amount int }

var (
	ctx      context.Context
	store    *idemsql.Store
	announce func(context.Context, int) error

	ErrDeclined error
	provider    struct {
		Charge func(ctx context.Context, key string, cents int) (string, error)
	}
)
