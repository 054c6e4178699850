package guide

import (
	"context"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemconfig"
)

var (
	ctx         context.Context
	store       driver.Driver
	environment string
	ErrDeclined error
)
