//go:build snippets

package guide

import (
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
)

var (
	store    driver.Driver
	payments *idem.Operation
)
