package guide

import (
	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemotel"
)

var store driver.Driver
