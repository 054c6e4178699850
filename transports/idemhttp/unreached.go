package idemhttp

import (
	"net/http"
	"strconv"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/internal/handler"
)

// WithMarkedRefusals tells [the gateway] in front of this service when the middleware sends a server error
// before the handler starts, as for load shedding or a full store. The gateway then lets a retry run. By
// default, an at-most-once gateway lists such a request as unknown, like any other server error.
//
// Use it only if nothing has an effect between the gateway and this middleware. If an outer handler or
// another service pays and then passes the request on, the retry pays again.
//
// [the gateway]: https://github.com/idem-go/idem/blob/main/docs/how-to/run-the-gateway.md#choose-a-guarantee
func WithMarkedRefusals() Option {
	return optionFunc(func(c *config) error { c.marksRefusals = true; return nil })
}

// markUnreached tells a gateway in front of this service that the handler never started, by echoing the
// fence of the gateway's run. Otherwise, it would take a server error for an unknown outcome.
func (c *config) markUnreached(w http.ResponseWriter, r *http.Request) {
	fence := r.Header.Get("Idempotency-Fence")
	if _, err := strconv.ParseInt(fence, 10, 64); err != nil || !c.marksRefusals {
		return
	}
	if _, isNested := idem.FromContext(r.Context()); !isNested { // an outer handler may already have paid
		w.Header().Set("Idempotency-Unreached", fence)
	}
}

// writeEarlyRefusal responds to a request that was refused before its key was claimed.
func (c *config) writeEarlyRefusal(w http.ResponseWriter, r *http.Request, why *refusal) {
	if why.status >= http.StatusInternalServerError {
		c.markUnreached(w, r)
	}
	c.writeRefusal(w, r, why)
}

// markIfFailureToClaim marks the response if a call that never ran its handler failed for a reason of its
// own, rather than because of what an earlier request did.
func (c *config) markIfFailureToClaim(w http.ResponseWriter, r *http.Request, err error) {
	e, ok := err.(*idem.Error) //nolint:errorlint // a stored failure may wrap the error of a nested call
	if !ok {
		return
	}
	if reason := handler.RefusalFor(e).Reason; reason == handler.StoreUnavailable || reason == handler.Misconfigured {
		c.markUnreached(w, r)
	}
}
