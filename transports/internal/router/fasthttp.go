package router

import (
	"bytes"
	"context"
	"io"
	"maps"
	"net/http"
	"net/url"

	"github.com/idem-go/idem/transports/idemhttp"
)

// These interfaces are the parts of valyala/fasthttp that [Fast] uses.
type (
	fastServer interface {
		Method() []byte
		Host() []byte
	}
	fastHeader interface {
		VisitAll(f func(name, value []byte))
		Add(name, value string)
		Del(name string)
	}
	fastRequest interface {
		Body() []byte
		BodyStream() io.Reader
		SetBody(body []byte)
	}
	fastResponse interface {
		StatusCode() int
		SetStatusCode(status int)
		BodyWriteTo(w io.Writer) error
		SetBody(body []byte)
	}
)

// Fast is a request to a router on fasthttp, such as Fiber. Its handlers write into a buffer.
type Fast[C any] struct {
	Context C // see [Attach]

	Server         fastServer
	URI            string
	RemoteAddr     string
	Request        fastRequest
	RequestHeader  fastHeader
	Response       fastResponse
	ResponseHeader fastHeader

	Next   func(ctx context.Context) error // runs the rest of the chain
	Render func(err error) error           // the central error handler
}

// Serve runs the rest of the chain inside protect. It returns an error that the router has yet to answer.
func (f *Fast[C]) Serve(ctx context.Context, protect func(http.Handler) http.Handler) (err error) {
	r, ok := f.request()
	if !ok {
		f.Response.SetStatusCode(http.StatusBadRequest)
		return nil
	}
	defer func() {
		switch p := recover(); p {
		case nil:
		case http.ErrAbortHandler: // fasthttp would end the process. The client has got nothing yet.
			err = http.ErrAbortHandler
		default:
			panic(p)
		}
	}()

	out := &buffer{header: f.outerHeader()}
	protect(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !idemhttp.Protects(w, r) {
			err = f.Next(r.Context())
			return
		}
		idemhttp.DoNotRepeat(w, r)
		if err := f.record(w, r); err != nil {
			Fail(w, r, err)
		}
	})).ServeHTTP(out, Attach(r.WithContext(ctx), f.Context))

	if out.status != 0 {
		f.replace(out)
	}
	return err
}

// request copies the request, because fasthttp reuses its memory.
func (f *Fast[C]) request() (*http.Request, bool) {
	u, err := url.ParseRequestURI(f.URI)
	if err != nil {
		return nil, false
	}
	return &http.Request{
		Method: string(f.Server.Method()), Host: string(f.Server.Host()), URL: u, RequestURI: f.URI, RemoteAddr: f.RemoteAddr,
		Header: headerOf(f.RequestHeader), Body: &lazyBody{request: f.Request}, ContentLength: -1,
	}, true
}

// record runs the rest of the chain, and moves its response to w.
func (f *Fast[C]) record(w http.ResponseWriter, r *http.Request) error {
	before := &buffer{header: w.Header().Clone(), status: f.Response.StatusCode()}
	f.replace(before)
	defer f.replace(before) // after a panic too, for the recovery

	if _, unread := r.Body.(*lazyBody); !unread && f.Request.BodyStream() != nil {
		body, err := io.ReadAll(r.Body)
		if err != nil {
			return err
		}
		f.Request.SetBody(body)
	}

	if err := f.Next(r.Context()); err != nil {
		idemhttp.ReportError(w, r, err)
		if f.Render(err) != nil {
			return err
		}
	}

	clear(w.Header())
	maps.Copy(w.Header(), headerOf(f.ResponseHeader))
	w.WriteHeader(f.Response.StatusCode())
	return f.Response.BodyWriteTo(w)
}

// outerHeader returns the header of the response, without the type that fasthttp reports by default.
func (f *Fast[C]) outerHeader() http.Header {
	header := headerOf(f.ResponseHeader)
	header.Del("Content-Type")
	return header
}

// replace makes b the response.
func (f *Fast[C]) replace(b *buffer) {
	var names []string // in the spelling of fasthttp
	f.ResponseHeader.VisitAll(func(name, _ []byte) { names = append(names, string(name)) })
	for _, name := range names {
		f.ResponseHeader.Del(name)
	}

	for name, values := range b.header {
		for _, value := range values {
			f.ResponseHeader.Add(name, value)
		}
	}
	f.Response.SetStatusCode(b.status)
	f.Response.SetBody(b.body.Bytes())
}

// headerOf copies a header, except the fields about the length, which fasthttp computes.
func headerOf(from fastHeader) http.Header {
	header := http.Header{}
	from.VisitAll(func(name, value []byte) { header.Add(string(name), string(value)) })
	header.Del("Content-Length")
	header.Del("Transfer-Encoding")
	return header
}

// lazyBody leaves the body of a request alone unless the middleware reads it.
type lazyBody struct {
	request fastRequest
	reader  io.Reader
}

func (b *lazyBody) Read(p []byte) (int, error) {
	if b.reader == nil {
		b.reader = b.request.BodyStream()
	}
	if b.reader == nil {
		b.reader = bytes.NewReader(b.request.Body())
	}
	return b.reader.Read(p)
}

func (*lazyBody) Close() error { return nil }

// buffer is a response in memory.
type buffer struct {
	body   bytes.Buffer
	header http.Header
	status int
}

func (b *buffer) Header() http.Header { return b.header }

func (b *buffer) WriteHeader(status int) {
	if b.status == 0 {
		b.status = status
	}
}

func (b *buffer) Write(p []byte) (int, error) {
	b.WriteHeader(http.StatusOK)
	return b.body.Write(p)
}
