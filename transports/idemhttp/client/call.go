package idemclient

import (
	"bytes"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"strconv"
	"time"

	"github.com/cenkalti/backoff/v5"
)

// retryableRequest is one request of the caller, which may be sent several times.
type retryableRequest struct {
	*Transport

	request       *http.Request
	key           string
	newBody       func() (io.ReadCloser, error) // returns the body for each try; nil: the body can be sent only once
	contentLength int64
	tries         uint
	lastResponse  *http.Response // the response to the previous try
}

// newRetryableRequest prepares a request for retries, and copies the body if that is necessary. If it returns
// an error, it has closed the body.
func (t *Transport) newRetryableRequest(r *http.Request, key string) (*retryableRequest, error) {
	c := &retryableRequest{Transport: t, request: r, key: key, newBody: r.GetBody, contentLength: r.ContentLength}
	switch {
	case r.Body == nil || r.Body == http.NoBody:
		c.newBody = func() (io.ReadCloser, error) { return r.Body, nil }
	case r.GetBody != nil:
		closeBody(r) // each try gets its own body from GetBody
	case r.ContentLength <= t.maxBody:
		if err := c.copyBody(); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// copyBody copies the body, so that it can be sent again. If the body is longer than maxBody, the
// request can be sent only once.
func (c *retryableRequest) copyBody() error {
	r := c.request
	all, err := io.ReadAll(io.LimitReader(r.Body, c.maxBody+1))
	if err != nil {
		closeBody(r)
		return err
	}
	if int64(len(all)) > c.maxBody {
		original := r.Body
		c.request = r.WithContext(r.Context())
		c.request.Body = struct {
			io.Reader
			io.Closer
		}{io.MultiReader(bytes.NewReader(all), original), original}
		return nil
	}
	closeBody(r)
	c.contentLength = int64(len(all))
	c.newBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(all)), nil }
	return nil
}

// errRetryableResponse signals that a response should be retried after the usual backoff. It is never returned
// to the caller.
var errRetryableResponse = errors.New("retryable response")

// sendOnce sends the request once. If a retry may get another response, it returns the response
// together with an error.
func (c *retryableRequest) sendOnce() (*http.Response, error) {
	c.closeLastResponse()
	r := c.request.Clone(c.request.Context())
	r.Header.Set(c.keyHeader, c.key)
	if c.newBody != nil {
		body, err := c.newBody()
		if err != nil {
			return nil, backoff.Permanent(err)
		}
		r.Body, r.GetBody, r.ContentLength = body, c.newBody, c.contentLength
		if body == nil || body == http.NoBody {
			r.GetBody = nil
		}
	}
	res, err := c.base.RoundTrip(r)
	c.lastResponse = res
	if err != nil || res.StatusCode != http.StatusConflict { // a 409 for a request in progress does not count as a try
		c.tries++
	}
	last := c.newBody == nil || c.tries >= c.maxTries
	switch {
	case err != nil && (last || r.Context().Err() != nil || !isTransient(err)):
		return nil, backoff.Permanent(err)
	case err != nil:
		return nil, err
	case last:
		return res, nil
	}
	return res, c.retryDecision(res)
}

// closeLastResponse closes the response to the previous try. It does not read the rest of the body, which might never end.
func (c *retryableRequest) closeLastResponse() {
	if c.lastResponse != nil {
		_ = c.lastResponse.Body.Close()
		c.lastResponse = nil
	}
}

// isTransient reports whether a request that failed without a response may succeed if it is
// retried. This includes a request that has reached a time limit of the base transport.
func isTransient(err error) bool {
	var certificate *tls.CertificateVerificationError
	var dns *net.DNSError
	switch {
	case errors.As(err, &certificate), errors.Is(err, http.ErrSchemeMismatch), errors.Is(err, http.ErrSkipAltProtocol):
		return false
	case errors.As(err, &dns):
		return !dns.IsNotFound
	}
	return true
}

// retryDecision returns nil if res should go to the caller without a retry. Otherwise it returns an error
// that says when to retry.
func (c *retryableRequest) retryDecision(res *http.Response) error {
	after, told := parseRetryAfter(res)
	switch res.StatusCode {
	case http.StatusConflict:
		if !told { // only the 409 for a request that is in progress has a Retry-After
			return nil
		}
	case http.StatusTooEarly, http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
	default:
		return nil
	}
	deadline, bounded := c.request.Context().Deadline()
	switch {
	case res.Header.Get(c.replayedHeader) != "":
		return nil // a stored response does not change
	case after == 0:
		return errRetryableResponse
	case after > c.maxRetryAfter, bounded && time.Until(deadline) < after:
		return nil
	}
	return &backoff.RetryAfterError{Duration: after}
}

// parseRetryAfter returns how long the Retry-After header says to wait. The header contains seconds,
// or a date by the server's clock.
func parseRetryAfter(res *http.Response) (after time.Duration, told bool) {
	value := res.Header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 31); err == nil {
		return time.Duration(seconds) * time.Second, true
	}
	at, err := http.ParseTime(value)
	if err != nil {
		return 0, false
	}
	now, err := http.ParseTime(res.Header.Get("Date"))
	if err != nil {
		now = time.Now()
	}
	return max(at.Sub(now), 0), true
}
