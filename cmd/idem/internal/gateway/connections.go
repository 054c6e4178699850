package gateway

import (
	"crypto/tls"
	"net/http"

	"github.com/idem-go/idem"
)

// connChoosingTransport is a transport that chooses between an idle connection and a new one.
//
// A service may close an idle connection at any time. A request that is sent while the connection closes is never read, but
// the gateway cannot distinguish that from a crash after the effect. Under at-most-once, the request's outcome would be
// unknown.
type connChoosingTransport struct {
	pooled, singleUse *http.Transport
}

func newConnChoosingTransport() *connChoosingTransport {
	pooled := http.DefaultTransport.(*http.Transport).Clone() //nolint:forcetypeassert // DefaultTransport is an *http.Transport
	pooled.Proxy = nil
	pooled.DisableCompression = true // otherwise the transport adds Accept-Encoding
	pooled.MaxIdleConnsPerHost = 64

	// DisableKeepAlives would send "Connection: close". A service that refuses an upload unread then resets the connection,
	// and its response may be lost.
	single := &http.Transport{
		MaxIdleConnsPerHost:   -1,
		DialContext:           pooled.DialContext, // this also turns off HTTP/2, which shares connections
		TLSHandshakeTimeout:   pooled.TLSHandshakeTimeout,
		ExpectContinueTimeout: pooled.ExpectContinueTimeout,
		DisableCompression:    true,
		// ALPN is not offered, because a service may refuse "http/1.1" there although it speaks HTTP/1.1 to clients without ALPN.
		TLSClientConfig: &tls.Config{ClientSessionCache: tls.NewLRUClientSessionCache(0)},
	}
	return &connChoosingTransport{pooled, single}
}

// RoundTrip implements [http.RoundTripper].
func (c *connChoosingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if _, hasKey := idem.FromContext(r.Context()); hasKey && requestStateFrom(r.Context()).needsNewConn {
		return c.singleUse.RoundTrip(r)
	}
	return c.pooled.RoundTrip(r)
}
