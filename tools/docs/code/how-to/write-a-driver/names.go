//go:build snippets

package guide

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/conformance/kvtest"
	idemkv "github.com/idem-go/idem/drivers/kv"
)

var (
	backend idemkv.Backend = (*Backend)(nil)
	open    func(testing.TB) idemkv.Backend
)
