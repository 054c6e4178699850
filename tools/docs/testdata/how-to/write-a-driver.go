package guide

import (
	"context"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/kvtest"
	"github.com/idem-go/idem/driver"
	idemkv "github.com/idem-go/idem/drivers/kv"
)

var backend idemkv.Backend

func open(testing.TB) idemkv.Backend
func reopen(testing.TB, idemkv.Backend) idemkv.Backend
func openEmptyStore(testing.TB) driver.Driver
