//go:build snippets

package guide

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/gofiber/fiber/v3"

	"github.com/idem-go/idem"
)

type Receipt struct{}

var (
	ctx      context.Context
	key      string
	order    int
	payments *idem.Operation
	app      *fiber.App
)

var oldRecord func(ctx context.Context, key string) (Receipt, bool, error)
var charge func(ctx context.Context, order int) (Receipt, error)
var customerOf func(fiber.Ctx) string
var pay func(ctx context.Context, body []byte) (Receipt, error)
