package comparison_test

import (
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// The errors of handlers. The central error handler of each application knows the first two by
// their identity.
var (
	errNamed     = errors.New("card declined") // the operation names it
	errUnnamed   = errors.New("out of stock")
	errUnknown   = errors.New("nobody knows this error")
	errTransient = idem.Transient(errors.New("the bank does not answer"))
)

// statusOf returns the status with which an application answers err, or 0 if it leaves that to its
// router.
func statusOf(err error) int {
	switch {
	case errors.Is(err, errNamed):
		return http.StatusPaymentRequired
	case errors.Is(err, errUnnamed):
		return http.StatusConflict
	}
	return 0
}

// receipt is long enough for all middlewares to compress it.
var receipt = map[string]string{"id": strings.Repeat("7", 600)}

// userKey is the key of a value that a handler adds to the context of its request.
type userKey struct{}

// contextState describes a handler's context.
func contextState(ctx context.Context) string {
	_, limited := ctx.Deadline()
	return fmt.Sprintf("deadline %t, error %v", limited, ctx.Err())
}

// observation is what the client and the outermost middleware see of a request.
type observation struct {
	status int // 0: the connection broke
	header http.Header
	body   string

	runs     int
	err      string // what the chain has returned
	state    string // what the middleware reads from the router after the chain
	rendered int    // calls of the central error handler
}

func (o *observation) sawError(err error) {
	if err != nil {
		o.err = fmt.Sprintf("%v (named: %t)", err, errors.Is(err, errNamed))
	}
}

// volatile are the headers whose values differ between any two requests.
var volatile = []string{"Date", "X-Request-Id", "X-Response-Time", "X-Ratelimit-Remaining", "X-Ratelimit-Reset"}

// answer returns what a duplicate must have in common with its first request.
func (o *observation) answer() map[string]string {
	aspects := map[string]string{"status": strconv.Itoa(o.status), "body": o.body, "error": o.err}
	for name, values := range o.header {
		switch {
		case strings.HasPrefix(name, "Idempotency-") || name == "Content-Length":
		case slices.Contains(volatile, name):
			aspects["header "+name] = "set"
		case name == "Set-Cookie":
			for _, cookie := range values {
				name, _, _ := strings.Cut(cookie, "=")
				aspects["cookie "+name] = "set"
			}
		default:
			aspects["header "+name] = strings.Join(values, ", ")
		}
	}
	return aspects
}

// aspects returns what must be the same with and without idem.
func (o *observation) aspects() map[string]string {
	aspects := o.answer()
	aspects["runs"], aspects["state"], aspects["renderings"] = strconv.Itoa(o.runs), o.state, strconv.Itoa(o.rendered)
	return aspects
}

// application is a router on net/http or on fasthttp.
type application struct {
	handler http.Handler
	fast    fasthttp.RequestHandler
}

// server serves one application at a time, over real connections.
type server struct {
	current      atomic.Pointer[application]
	served       chan struct{}
	client       *http.Client
	url, fastURL string
}

func newServer(t *testing.T) *server {
	t.Helper()
	s := &server{served: make(chan struct{}, 1)}
	standard := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() { s.served <- struct{}{} }()
		s.current.Load().handler.ServeHTTP(w, r)
	}))
	standard.Config.ErrorLog = log.New(io.Discard, "", 0)
	standard.Start()
	t.Cleanup(standard.Close)

	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	fast := &fasthttp.Server{Handler: func(c *fasthttp.RequestCtx) {
		defer func() { s.served <- struct{}{} }()
		s.current.Load().fast(c)
	}}
	go func() { _ = fast.Serve(listener) }()

	s.url, s.fastURL = standard.URL, "http://"+listener.Addr().String()
	s.client = &http.Client{Transport: &http.Transport{}, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	t.Cleanup(func() {
		s.client.CloseIdleConnections()
		testenv.Must(t, fast.Shutdown())
	})
	return s
}

func pathOf(handler string) string { return "/" + strings.ReplaceAll(handler, " ", "-") }

// send sends a request that every middleware accepts, and waits until the application has returned.
func (s *server) send(t *testing.T, app application, seen *observation, handler, key string) observation {
	t.Helper()
	*seen = observation{}
	s.current.Store(&app)
	url := s.url
	if app.fast != nil {
		url = s.fastURL
	}
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url+pathOf(handler), strings.NewReader(`{"cents":500}`))
	testenv.Must(t, err)
	r.GetBody = nil // the client must not repeat it
	r.Header = http.Header{
		"Idempotency-Key": {key}, "Content-Type": {"application/json"}, "Accept-Encoding": {"gzip"}, "Origin": {"https://shop.example"},
		"Cookie": {"_csrf=token"}, "X-Csrf-Token": {"token"}, "X-Api-Key": {"key"},
	}
	r.SetBasicAuth("ann", "secret")

	status, header, body := s.roundTrip(r)
	<-s.served
	o := *seen
	o.status, o.header, o.body = status, header, body
	return o
}

func (s *server) roundTrip(r *http.Request) (status int, header http.Header, body string) {
	res, err := s.client.Do(r)
	if err != nil {
		return 0, nil, ""
	}
	defer res.Body.Close()
	all, err := io.ReadAll(res.Body)
	if err != nil {
		return 0, nil, ""
	}
	if res.Header.Get("Content-Encoding") == "gzip" && len(all) > 0 {
		all = unzip(all)
	}
	for name, values := range res.Trailer {
		res.Header["Trailer "+name] = values
	}
	return res.StatusCode, res.Header, string(all)
}

// unzip returns as much of a body as a client can read, followed by the error.
func unzip(body []byte) []byte {
	var plain []byte
	reader, err := gzip.NewReader(bytes.NewReader(body))
	if err == nil {
		plain, err = io.ReadAll(reader)
	}
	if err != nil {
		return fmt.Append(plain, err)
	}
	return plain
}
