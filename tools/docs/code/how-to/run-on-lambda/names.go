//go:build snippets

package guide

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/aws/aws-lambda-go/events"
	"github.com/aws/aws-lambda-go/lambda"
	"github.com/aws/aws-lambda-go/lambda/messages"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb"
	"github.com/aws/aws-sdk-go-v2/service/dynamodb/types"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/driver"
	idemdynamodb "github.com/idem-go/idem/drivers/dynamodb"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemlambda"
	"github.com/idem-go/idem/transports/idemqueue"
)

func (*service) callProvider(_ context.Context, path, key string, o order) error { return nil }
func (*service) credit(order) (item types.TransactWriteItem)                     { return item }
func (*service) postTopUp(http.ResponseWriter, *http.Request)                    {}

type gatewayAdapter interface {
	ProxyWithContext(context.Context, events.APIGatewayV2HTTPRequest) (events.APIGatewayV2HTTPResponse, error)
}

var (
	s             *service
	mux           *http.ServeMux
	callerAccount func(*http.Request) (string, error)
	httpadapter   struct {
		NewV2 func(http.Handler) gatewayAdapter
	}
)
