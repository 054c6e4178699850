// Package httpclient has the HTTP client that the payouts and fallback examples use to reach a provider. It's example
// code that can change in any release, so copy it instead of importing it.
package httpclient

import (
	"net"
	"net/http"
	"time"
)

// New returns a client that sends each request once, on its own connection.
//
// Go's default client resends some requests that the provider may have paid, on HTTP/2 and on reused connections. It
// also follows a redirect, whose response says nothing about the payment. And an idle connection to a provider
// that's down would keep an order from falling back.
func New() *http.Client {
	var http1 http.Protocols
	http1.SetHTTP1(true)
	return &http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, Protocols: &http1, DisableKeepAlives: true,

			// Connecting ignores the request's deadline. If the provider drops packets, the dial must also fail before
			// that deadline, or no one can tell that nothing was sent.
			DialContext:         (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
			TLSHandshakeTimeout: 20 * time.Second,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}
