package guide

import (
	"context"

	"github.com/idem-go/idem"
)

var (
	ctx       context.Context
	transfers *idem.Operation
)
