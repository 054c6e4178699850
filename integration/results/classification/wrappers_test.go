package classification_test

import (
	"errors"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/hashicorp/go-multierror"
	"github.com/hashicorp/go-retryablehttp"
	"github.com/valyala/fasthttp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestOutagesOfOtherHTTPClientsAndInListsDoNotCountAsFailures(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusServiceUnavailable)
	}))
	defer server.Close()

	retrying := &retryablehttp.Client{HTTPClient: server.Client(), CheckRetry: retryablehttp.DefaultRetryPolicy}
	_, gaveUp := retrying.Get(server.URL) //nolint:bodyclose // there is no response

	op := stores.Operation(t, "payments", stores.Memory(t), idem.AtLeastOnce)
	for name, err := range map[string]error{
		"retryablehttp":          gaveUp,
		"fasthttp, closed":       fasthttp.ErrConnectionClosed,
		"fasthttp, pool":         fasthttp.ErrNoFreeConns,
		"fasthttp, dial":         fasthttp.ErrDialTimeout,
		"multierror":             multierror.Append(gaveUp, errors.New("declined")),
		"multierror with a mark": multierror.Append(errors.New("declined"), idem.Transient(errors.New("later"))),
	} {
		if countsAsFailure(t, op, err) {
			t.Errorf("%s: %v counts as the message's failure, want an outage", name, err)
		}
	}
}
