//go:build snippets

package guide

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/conformance/kvtest"
	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
)

var (
	backend idemkv.Backend = (*Backend)(nil)
	ctx     context.Context
)

func openEmptyStore(testing.TB) driver.Driver
