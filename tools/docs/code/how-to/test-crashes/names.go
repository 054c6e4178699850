//go:build snippets

package guide

import (
	"context"
	"log/slog"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemtest"
)
