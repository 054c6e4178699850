package main

import (
	"io"
	"net/http"
	"testing"

	"github.com/aws/aws-lambda-go/events"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemhttp"
	"github.com/idem-go/idem/transports/idemlambda"
)

func TestMountedRoutesKeepTheirOwnKeysOnAFunctionURL(t *testing.T) {
	t.Parallel()
	store, err := idemmemory.New()
	testenv.Must(t, err)
	payments, err := idem.New("payments", store, idem.AtLeastOnce)
	testenv.Must(t, err)
	protect, err := idemhttp.New(payments, idemhttp.WithoutPrincipal())
	testenv.Must(t, err)

	mux, prefixes := http.NewServeMux(), []string{"/charges", "/refunds"}
	for _, prefix := range prefixes {
		mux.Handle(prefix+"/", http.StripPrefix(prefix, protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			_, _ = io.WriteString(w, prefix)
		}))))
	}
	invoke, err := idemlambda.FunctionURL(payments, withRequestURI(mux))
	testenv.Must(t, err)

	for _, prefix := range prefixes {
		event := &events.LambdaFunctionURLRequest{RawPath: prefix + "/1", Headers: map[string]string{"idempotency-key": "k"}}
		event.RequestContext.DomainName = "shop.test"
		event.RequestContext.HTTP.Method = http.MethodPost
		response, err := invoke(t.Context(), event)
		testenv.Must(t, err)
		if body, err := io.ReadAll(response.Body); string(body) != prefix || err != nil {
			t.Errorf("%s/1 received %q and %v, want its own response", prefix, body, err)
		}
	}
}
