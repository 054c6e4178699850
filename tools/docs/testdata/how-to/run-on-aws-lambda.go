package guide

import (
	"context"
	"time"

	"github.com/aws/aws-lambda-go/lambda"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/transports/idemlambda"
	"github.com/idem-go/idem/transports/idemqueue"
)

type shipment struct{ ID string }

var (
	store driver.Driver
	ship  func(context.Context, shipment) error
)
