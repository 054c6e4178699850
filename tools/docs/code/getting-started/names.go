//go:build snippets

package guide

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/idem-go/idem"
)

type Order struct{ Amount int }

var (
	ErrDeclined error
	provider    struct {
		Charge func(ctx context.Context, key string, cents int) (string, error)
	}
)
