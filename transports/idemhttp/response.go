package idemhttp

import (
	"maps"
	"net/http"
	"slices"
	"strings"
)

// Response is the part of a response that is stored.
type Response struct {
	Status  int
	Header  http.Header // see [WithStoredHeaders]
	Body    []byte
	Omitted bool // the body was not stored, because it was too large or the stream broke off
}

// storedHeaders are the headers that are stored by default.
var storedHeaders = []string{
	"Content-Type", "Content-Encoding", "Content-Language", "Content-Location", "Content-Disposition", "Location", "Etag",
	"Last-Modified", "Cache-Control", "Vary", "Link", "Retry-After",
}

// neverStored are headers that must not be replayed, because they are specific to one response,
// connection or caller.
var neverStored = []string{
	"Set-Cookie", "Cookie", "Authorization", "Www-Authenticate", "Authentication-Info", "Connection", "Keep-Alive", "Te",
	"Trailer", "Transfer-Encoding", "Upgrade", "Date", "Content-Length",
}

func isNeverStored(name string) bool {
	name = http.CanonicalHeaderKey(name)
	return slices.Contains(neverStored, name) || strings.HasPrefix(name, "Proxy-") || strings.HasPrefix(name, http.TrailerPrefix)
}

// stored returns the part of the recorded response that is stored.
func (c *config) stored(rec *recorder) Response {
	res := Response{Status: rec.status, Header: http.Header{}, Body: rec.body.Bytes(), Omitted: rec.omitted}
	if res.Omitted {
		res.Body = nil
	}
	outer := rec.outerHeader() // headers that other middlewares have set belong to this exchange
	for name, values := range rec.sent {
		wanted := slices.Contains(c.headers, name) || c.allHeaders && !isNeverStored(name) && name != c.keyHeader
		if wanted && !slices.Equal(values, outer[name]) {
			res.Header[name] = values
		}
	}
	if c.redact == nil {
		return res
	}
	redacted := res // a copy, because the first client gets the unchanged response
	redacted.Header, redacted.Body = res.Header.Clone(), slices.Clone(res.Body)
	c.redact(&redacted)
	return redacted
}

// replay sends a stored response.
func (c *config) replay(w http.ResponseWriter, r *http.Request, res Response) {
	if res.Status < http.StatusOK { // the handler had hijacked the connection
		c.refuse(w, r, &refusal{status: http.StatusConflict, code: "response_omitted"})
		return
	}
	if res.Status > maxStatus { // it was recorded by hand
		c.refuse(w, r, &refusal{status: http.StatusInternalServerError, code: "response_unreadable"})
		return
	}
	if c.beforeReplay != nil {
		adapted := Response{Status: res.Status, Header: http.Header{}, Body: slices.Clone(res.Body), Omitted: res.Omitted}
		maps.Copy(adapted.Header, res.Header.Clone())
		c.beforeReplay(&adapted, r)
		res = adapted
	}

	maps.Copy(w.Header(), res.Header)
	replayed := "true"
	if res.Omitted {
		replayed = "omitted"
		if res.Header.Get("Content-Encoding") != "" { // clients fail to decompress an empty body
			w.Header().Del("Content-Encoding")
		}
	}
	w.Header().Set(c.replayed, replayed)
	w.WriteHeader(res.Status)
	if !res.Omitted {
		_, _ = w.Write(res.Body) // if the client has left, it can send the request again
	}
}
