package rules

import (
	"net/http"
	"testing"
	"time"

	"github.com/idem-go/idem"
)

// serveWithShortLease starts a server whose handlers lose their lease after a second.
//
// On a busy machine, such a lease can expire before the handler starts, and idem then asks the
// client to retry. The service's client does, so that a rule sees the response that it's meant to
// check.
func (s Setup) serveWithShortLease(t *testing.T) *Service {
	t.Helper()
	service := s.with(idem.WithMaxLease(time.Second), idem.WithLeaseTTL(time.Second)).Serve(t)
	service.Client.Transport = retryUnavailable{service: service, next: service.Client.Transport}
	return service
}

// retryUnavailable resends a request after a 503, unless that came from the handler's first run,
// which is meant to lose its lease. It doesn't retry a 409, because that would hide a key that was
// never released.
type retryUnavailable struct {
	service *Service
	next    http.RoundTripper
}

func (r retryUnavailable) RoundTrip(request *http.Request) (*http.Response, error) {
	runsBefore := r.service.Runs.Load()
	for retriesLeft := 60; ; retriesLeft-- {
		response, err := r.next.RoundTrip(request)
		wasFirstRun := runsBefore == 0 && r.service.Runs.Load() > 0
		if err != nil || wasFirstRun || response.StatusCode != http.StatusServiceUnavailable || retriesLeft == 0 {
			return response, err
		}
		_ = response.Body.Close()
		time.Sleep(time.Second)

		request = request.Clone(request.Context())
		if request.Body, err = request.GetBody(); err != nil {
			return nil, err
		}
	}
}
