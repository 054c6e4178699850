//go:build snippets

package guide

import (
	"testing"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/conformance/histories"
	"github.com/idem-go/idem/driver"
)

var store driver.Driver

var open func(testing.TB) driver.Driver
var peer func(testing.TB, driver.Driver) driver.Driver
