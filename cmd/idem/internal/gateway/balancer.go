package gateway

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
)

// unreachedHeader lets a load balancer mark a 502 for a request that it never forwarded, which is
// therefore safe to run again. The status alone can't prove that, because a service may return any
// status after the request took effect.
const unreachedHeader = "Idempotency-Unreached"

// reachedNoService reports whether a load balancer vouches that the request never reached the
// service. The header must echo this request's fence, because the service might charge a card and
// then pass along a 502 that it received from somewhere else.
func reachedNoService(res *http.Response) bool {
	fence := res.Request.Header.Get(fenceHeader)
	return res.StatusCode == http.StatusBadGateway && fence != "" && res.Header.Get(unreachedHeader) == fence
}

var errBalancerFoundNoInstance = &causedError{errUpstreamUnreachable, errors.New("the load balancer could not connect to the service")}

// leavesOutcomeOpen reports whether a response says only that its sender doesn't know how the request
// ended. Storing it would report a payment that may have been made as failed.
func leavesOutcomeOpen(res *http.Response) bool {
	switch res.StatusCode {
	case http.StatusBadGateway, http.StatusGatewayTimeout:
		return true
	case http.StatusServiceUnavailable:
		body := peekShortBody(res)
		return isEnvoysOwn(res.Header) || bytes.HasPrefix(body, []byte(envoyResetText)) || bytes.Contains(body, []byte(pendingCode))
	}
	return false
}

const (
	// envoyResetText begins the 503 that Envoy sends if the service breaks the connection. It survives
	// a second Envoy, such as a mesh's other sidecar, which makes the headers look like a service's.
	envoyResetText = "upstream connect error or disconnect/reset before headers"

	// pendingCode is in the response of a service that uses idem, and is still working on the request.
	pendingCode = `"code":"pending"`
)

// isEnvoysOwn reports whether Envoy made up a response. It adds the service's time only to those that it
// received.
func isEnvoysOwn(h http.Header) bool {
	return strings.HasSuffix(h.Get("Server"), "envoy") && h.Get("X-Envoy-Upstream-Service-Time") == ""
}

// peekShortBody returns a response's body without consuming it, or nil if it may be long or streamed.
func peekShortBody(res *http.Response) []byte {
	const longest = 4 << 10
	if res.ContentLength <= 0 || res.ContentLength > longest {
		return nil
	}
	body := make([]byte, res.ContentLength)
	n, err := io.ReadFull(res.Body, body)
	rest := io.Reader(res.Body)
	if err != nil {
		rest = failingReader{err}
	}
	res.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(bytes.NewReader(body[:n]), rest), res.Body}
	return body[:n]
}

// failingReader repeats the error that ended a body, which the body itself would report only once.
type failingReader struct{ err error }

// Read implements [io.Reader].
func (r failingReader) Read([]byte) (int, error) { return 0, r.err }
