package router

import (
	"bytes"
	"io"
	"maps"
	"net/http"
)

// copyHeader replaces the fields of to with the fields of from.
func copyHeader(to http.Header, from fasthttpHeader) {
	clear(to)
	maps.Copy(to, toHTTPHeader(from))
}

// toHTTPHeader copies a header, except the fields about the length, which fasthttp computes.
func toHTTPHeader(from fasthttpHeader) http.Header {
	header := http.Header{}
	from.VisitAll(func(name, value []byte) { header.Add(string(name), string(value)) })
	header.Del("Content-Length")
	header.Del("Transfer-Encoding")
	return header
}

// lazyBody is a request body that is not fetched from fasthttp unless the middleware reads it.
type lazyBody struct {
	request     fasthttpRequest
	contentType string
	reader      io.Reader
}

func (b *lazyBody) Read(p []byte) (int, error) {
	if b.reader == nil {
		b.reader = b.request.BodyStream()
	}
	if b.reader == nil {
		b.reader = bytes.NewReader(deterministicBody(b.request, b.contentType))
	}
	return b.reader.Read(p)
}

func (*lazyBody) Close() error { return nil }

// responseBuffer is a response in memory.
type responseBuffer struct {
	body   bytes.Buffer
	header http.Header
	status int
}

func (b *responseBuffer) Header() http.Header { return b.header }

func (b *responseBuffer) WriteHeader(status int) {
	if b.status == 0 {
		b.status = status
	}
}

func (b *responseBuffer) Write(p []byte) (int, error) {
	b.WriteHeader(http.StatusOK)
	return b.body.Write(p)
}
