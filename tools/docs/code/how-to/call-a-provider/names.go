//go:build snippets

package guide

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/idem-go/idem"
)

type Order struct{ Amount int }

var (
	ctx   context.Context
	order Order
	bank  struct {
		Charge func(ctx context.Context, key string, order Order) (string, error)
	}
	ErrDeclined, ErrInvalidCard, errNotSent error

	provider struct {
		Charge func(ctx context.Context, key string, cents int) (string, error)
	}
)
