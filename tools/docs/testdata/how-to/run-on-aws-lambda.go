package guide

import (
	"context"
	"time"

	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/transports/idemlambda"
	"github.com/idem-go/idem/transports/idemqueue"
)

type shipment struct{ ID string }

var (
	ctx  context.Context
	ship func(context.Context, shipment) error
)
