package routers_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log"
	"mime/multipart"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemhttp"
)

// setting is one way of putting idem in front of a handler.
type setting struct {
	router    string
	guarantee idem.Guarantee
	hasKey    bool
}

func (s setting) transacts() bool { return s.guarantee == idem.ExactlyOnce }

// ordinaryHandler is a handler that works without idem, and the request that it serves. It reports
// what it sees in its response.
type ordinaryHandler struct {
	serve   http.HandlerFunc
	request func(r *http.Request) // adds the body; nil: a small one
	outer   rules.Middleware      // nil: none

	waits     bool // it needs the fake clock, whose server has a ReadTimeout of readTimeout
	conflicts bool // under ExactlyOnce, its first transaction conflicts

	// The handler behaves differently behind idem where differs returns true, for the reason in
	// exception.
	differs   func(setting) bool
	exception string
}

const (
	readTimeout = 10 * time.Second
	uploadSize  = 100 << 10
)

var ordinaryHandlers = map[string]ordinaryHandler{
	"limits its upload and then works for longer": {
		waits: true,
		serve: func(w http.ResponseWriter, r *http.Request) {
			err := http.NewResponseController(w).SetReadDeadline(time.Now().Add(time.Second))
			body := describeBody(r)
			time.Sleep(2 * time.Second)
			fmt.Fprint(w, err, body, r.Context().Err())
		},
	},
	"extends the read timeout for a small body": {
		waits: true, serve: extendReadTimeout, request: slowBody(10),
		differs:   func(s setting) bool { return s.hasKey || s.transacts() },
		exception: "The whole body is read before the handler runs",
	},
	"extends the read timeout for an upload": {
		waits: true, serve: extendReadTimeout, request: slowBody(uploadSize),
		differs:   func(s setting) bool { return s.hasKey },
		exception: "The whole body is read before the handler runs",
	},
	"relies on an outer deadline": {
		waits: true,
		outer: func(next http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				ctx, cancel := context.WithTimeout(r.Context(), time.Second)
				defer cancel()
				next.ServeHTTP(w, r.WithContext(ctx))
			})
		},
		serve: func(w http.ResponseWriter, r *http.Request) {
			time.Sleep(2 * time.Second)
			fmt.Fprint(w, r.Context().Err())
		},
		differs:   func(s setting) bool { return s.hasKey || s.transacts() },
		exception: "A deadline set before the middleware",
	},
	"reads a small body": {serve: reportBody},
	"reads an upload":    {serve: reportBody, request: fixedBody(uploadSize)},
	"reads a chunked body and its trailer": {
		request: func(r *http.Request) {
			r.Body = io.NopCloser(iotest.OneByteReader(strings.NewReader("chunks")))
			r.ContentLength = -1
			r.Trailer = http.Header{"Checksum": {"7"}}
		},
		serve: func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, describeBody(r), r.Trailer) },
	},
	"parses a multipart form": {
		request: func(r *http.Request) {
			var body bytes.Buffer
			form := multipart.NewWriter(&body)
			_ = form.WriteField("amount", "500")
			_ = form.Close()
			r.Header.Set("Content-Type", form.FormDataContentType())
			r.Body = io.NopCloser(&body)
			r.ContentLength = int64(body.Len())
		},
		serve: func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, "%q", r.FormValue("amount")) },
	},
	"changes its request": {
		conflicts: true, serve: addFee,
		differs:   func(s setting) bool { return s.transacts() && !canRerun(s.router) },
		exception: "can't run a handler twice",
	},
	"changes its upload": {
		conflicts: true, serve: addFee, request: fixedBody(uploadSize),
		differs:   func(s setting) bool { return s.transacts() && (!s.hasKey || !canRerun(s.router)) },
		exception: "the handler can't be rerun after a conflict",
	},
	"writes only a status": {serve: func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) }},
	"writes nothing":       {serve: func(http.ResponseWriter, *http.Request) {}},
	"sends trailers": {
		serve: func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Trailer", "Checksum")
			fmt.Fprint(w, "paid")
			w.Header().Set("Checksum", "7")
			w.Header().Set(http.TrailerPrefix+"Cost", "3")
		},
	},
}

func canRerun(router string) bool {
	return !slices.Contains([]string{"gin", "idemgin", "idemfiber2", "idemfiber3", "chi", "huma"}, router) // huma is behind chi's Use
}

func describeBody(r *http.Request) string {
	body, err := io.ReadAll(r.Body)
	return fmt.Sprintf(" %d bytes, %v ", len(body), err)
}

func reportBody(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, describeBody(r)) }

func extendReadTimeout(w http.ResponseWriter, r *http.Request) {
	err := http.NewResponseController(w).SetReadDeadline(time.Now().Add(10 * readTimeout))
	fmt.Fprint(w, err, describeBody(r))
}

func addFee(w http.ResponseWriter, r *http.Request) {
	r.Header.Add("Fee", "3")
	fmt.Fprint(w, r.Header["Fee"], describeBody(r))
}

func fixedBody(size int) func(*http.Request) {
	return func(r *http.Request) {
		r.Body = io.NopCloser(bytes.NewReader(make([]byte, size)))
		r.ContentLength = int64(size)
	}
}

// slowBody sends a body only after the server's ReadTimeout.
func slowBody(size int) func(*http.Request) {
	return func(r *http.Request) {
		fixedBody(size)(r)
		r.Body = io.NopCloser(io.MultiReader(pause(2*readTimeout), r.Body))
	}
}

// pause is an empty reader that takes its time.
type pause time.Duration

func (p pause) Read([]byte) (int, error) {
	time.Sleep(time.Duration(p))
	return 0, io.EOF
}

func TestOrdinaryHandlerBehavesAsWithoutIdem(t *testing.T) {
	t.Parallel()
	for name, h := range ordinaryHandlers {
		for router := range routers {
			// fasthttp has no deadlines for handlers, and starts goroutines that never end, which a
			// fake clock doesn't allow.
			if h.waits && strings.HasPrefix(router, "idemfiber") {
				continue
			}
			t.Run(name+"/"+router, func(t *testing.T) {
				t.Parallel()
				if h.waits {
					synctest.Test(t, func(t *testing.T) { h.compare(t, router) })
					return
				}
				h.compare(t, router)
			})
		}
	}
}

func (h ordinaryHandler) compare(t *testing.T, router string) {
	t.Helper()
	without := h.observe(t, routers[router](func(next http.Handler) http.Handler { return next }, h.serve), false)
	sqlite := allstores.Open(t, testenv.SQLite)

	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
		for _, hasKey := range []bool{false, true} {
			s, store := setting{router, g, hasKey}, &ledger{Driver: sqlite}
			if h.conflicts {
				store.conflicts = 1
			}
			op := stores.Operation(t, "payments", store, g)
			protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithOptionalKey(), idemhttp.WithLogger(new(testenv.Log).Logger()))
			testenv.Must(t, err)

			with := h.observe(t, routers[router](protect, h.serve), hasKey)
			switch isException := h.differs != nil && h.differs(s); {
			case with != without && !isException:
				t.Errorf("%+v: got %s, but without idem %s", s, with, without)
			case with == without && isException:
				t.Errorf("%+v: got %s as without idem, so the exception %q no longer applies", s, with, h.exception)
			}
		}
	}
}

// observe sends two requests over one connection, because a handler can harm the next request too,
// and describes their responses.
func (h ordinaryHandler) observe(t *testing.T, app http.Handler, hasKey bool) string {
	t.Helper()
	server := &http.Server{Handler: app, ErrorLog: log.New(io.Discard, "", 0)}
	if h.outer != nil {
		server.Handler = h.outer(app)
	}
	if h.waits {
		server.ReadTimeout = readTimeout
		defer time.Sleep(10 * readTimeout) // lets an abandoned upload end
	}
	listener := &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
	go func() { _ = server.Serve(listener) }()
	defer server.Close()
	transport := &http.Transport{DialContext: listener.dial}
	defer transport.CloseIdleConnections()

	var seen strings.Builder
	for range 2 {
		r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://shop.test/payments", http.NoBody)
		testenv.Must(t, err)
		fixedBody(10)(r)
		if h.request != nil {
			h.request(r)
		}
		if hasKey {
			r.Header.Set("Idempotency-Key", testenv.UniqueName())
		}

		response, err := transport.RoundTrip(r)
		if err != nil {
			seen.WriteString("[no response]")
			continue
		}
		body, err := io.ReadAll(response.Body)
		testenv.Must(t, response.Body.Close())
		fmt.Fprintf(&seen, "[%d %q %v, trailers %v]", response.StatusCode, body, err, response.Trailer)
	}
	return seen.String()
}

// pipeListener connects a client and a server in memory, so that their deadlines can follow a fake
// clock.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (l *pipeListener) dial(context.Context, string, string) (net.Conn, error) {
	client, server := net.Pipe()
	l.conns <- server
	return client, nil
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (*pipeListener) Addr() net.Addr { return &net.UnixAddr{Name: "pipe"} }
