package guide

import (
	"context"
	"errors"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/aws/aws-lambda-go/events"
	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/transports/idemlambda"
	"github.com/idem-go/idem/transports/idemqueue"
)

type service struct {
	store                    *idemdynamodb.Store
	payments, ledger, emails *idem.Operation
}

type gatewayAdapter interface {
	ProxyWithContext(context.Context, events.APIGatewayV2HTTPRequest) (events.APIGatewayV2HTTPResponse, error)
}

var (
	s           *service
	mux         *http.ServeMux
	httpadapter struct {
		NewV2 func(http.Handler) gatewayAdapter
	}
)
