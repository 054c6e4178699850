package minimal

import (
	"testing"

	"github.com/idem-go/idem/conformance"
	"github.com/idem-go/idem/driver"
)

func TestDriver(t *testing.T) {
	t.Parallel()
	conformance.Run(t, conformance.Harness{
		Open:   func(testing.TB) driver.Driver { return NewStore() }, // a new, empty store each time
		Bubble: true,                                                 // a fake clock, to test retention
	})
}
