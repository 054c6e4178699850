package dynamodb

import (
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/aws/aws-lambda-go/events"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemlambda"
)

var lambdaTransports = map[string]transport{"Lambda SQS": viaSQS, "Lambda function URL": viaFunctionURL}

func viaSQS(t *testing.T, op *idem.Operation, fn work) string {
	t.Helper()
	handler, err := idemlambda.SQS(op, newHandler[int](t, op, fn), idemlambda.WithBatchItemFailures())
	testenv.Must(t, err)
	response, err := handler(t.Context(), events.SQSEvent{Records: []events.SQSMessage{{MessageId: "1", Body: "500"}}})
	testenv.Must(t, err)
	return fmt.Sprint(len(response.BatchItemFailures), " failed items")
}

func viaFunctionURL(t *testing.T, op *idem.Operation, fn work) string {
	t.Helper()
	handler, err := idemlambda.FunctionURL(op, inPlainHTTP(newMiddleware(t, op, withRenderer), fn))
	testenv.Must(t, err)
	request := events.LambdaFunctionURLRequest{RawPath: "/payments", Headers: map[string]string{"idempotency-key": rand.Text()}}
	request.RequestContext.HTTP.Method = http.MethodPost

	response, err := handler(t.Context(), &request)
	testenv.Must(t, err)
	body, err := io.ReadAll(response.Body)
	testenv.Must(t, err)
	header := http.Header{"Set-Cookie": response.Cookies}
	for name, value := range response.Headers {
		header.Set(name, value)
	}
	return describeResponse(response.StatusCode, header, string(body))
}
