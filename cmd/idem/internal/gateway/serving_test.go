package gateway_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/cmd/idem/internal/gateway"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

// served is a gateway that listens.
type served struct {
	url, admin string
	stop       func() error // drains the gateway, and returns the result of Serve
	log        strings.Builder
}

func serve(t *testing.T, file string, store driver.Driver, service http.HandlerFunc) *served {
	t.Helper()
	c, err := gateway.Parse([]byte(file))
	testenv.Must(t, err)
	c.Upstream, c.Listen, c.Admin = listen(t, service), testenv.Address(t), testenv.Address(t)
	c = withTestDefaults(c)
	s := &served{url: "http://" + c.Listen, admin: "http://" + c.Admin}
	logger := slog.New(slog.NewTextHandler(&s.log, nil))
	g, err := gateway.New(c, store, logger)
	testenv.Must(t, err)
	testenv.Must(t, g.Verify(t.Context()))

	ctx, cancel := context.WithCancel(t.Context())
	result := make(chan error, 1)
	go func() { result <- g.Serve(ctx, c, logger) }()
	s.stop = sync.OnceValue(func() error { cancel(); return <-result })
	t.Cleanup(func() { _ = s.stop() })
	for began := time.Now(); statusOf(s.admin+"/healthz") != http.StatusOK; time.Sleep(time.Millisecond) {
		if time.Since(began) > time.Minute {
			t.Fatal("the gateway did not listen within a minute")
		}
	}
	return s
}

var client = &http.Client{Transport: &http.Transport{}, Timeout: time.Minute}

func statusOf(url string) int {
	res, err := client.Get(url)
	if err != nil {
		return 0
	}
	defer res.Body.Close()
	return res.StatusCode
}

// begin sends the beginning of a request over a new connection.
func begin(t *testing.T, url, text string) net.Conn {
	t.Helper()
	conn, err := net.Dial("tcp", strings.TrimPrefix(url, "http://"))
	testenv.Must(t, err)
	t.Cleanup(func() { _ = conn.Close() })
	testenv.Must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	_, err = io.WriteString(conn, text)
	testenv.Must(t, err)
	return conn
}

// finalResponse reads the first response that is not informational.
func finalResponse(t *testing.T, conn net.Conn) (status int, header http.Header, body string) {
	t.Helper()
	for responses := bufio.NewReader(conn); status < http.StatusOK; {
		res, err := http.ReadResponse(responses, nil)
		testenv.Must(t, err)
		all, err := io.ReadAll(res.Body)
		testenv.Must(t, errors.Join(err, res.Body.Close()))
		status, header, body = res.StatusCode, res.Header, string(all)
	}
	return status, header, body
}

func TestOnlyAtMostOnceRequestsGetNewConnections(t *testing.T) {
	t.Parallel()
	const requests = 10
	for _, row := range []struct {
		file, request string
		keyed, fresh  bool
	}{
		{"policy: {guarantee: at-most-once}", "POST /", true, true},
		{"routes: [{match: POST /, guarantee: at-most-once}]", "POST /", true, true},
		{"policy: {guarantee: at-most-once}\nreuseConnections: true", "POST /", true, false},
		{"policy: {guarantee: at-most-once, key: optional}", "POST /", false, false},
		{"policy: {guarantee: at-most-once}", "GET /", true, false},
		{"", "POST /", true, false},
	} {
		g := before(t, row.file, func(w http.ResponseWriter, r *http.Request) {
			if r.Close { // a service then resets the connection of an upload that it refuses unread
				t.Errorf("%+v: the service got Connection: close", row)
			}
			fmt.Fprint(w, r.RemoteAddr)
		})
		connections := map[string]bool{send(g, "GET /", "").Body.String(): true}
		for i := range requests {
			var headers []string
			if row.keyed {
				headers = append(headers, fmt.Sprint(key, i))
			}
			connections[send(g, row.request, "", headers...).Body.String()] = true
		}
		if fresh := len(connections) > requests/2; fresh != row.fresh { // the system may use a port again
			t.Errorf("%+v: got %d connections for %d requests", row, len(connections), requests+1)
		}
	}
}

func TestResetOfANewConnectionLeavesTheOutcomeUnknown(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	service := listen(t, func(w http.ResponseWriter, _ *http.Request) {
		if conn, _, err := http.NewResponseController(w).Hijack(); err == nil {
			_ = conn.(*net.TCPConn).SetLinger(0)
			_ = conn.Close()
		}
	})
	g, err := configured("policy: {guarantee: at-most-once}", service, stores.Memory(t), &log)
	testenv.Must(t, err)
	wantBody(t, send(g, "POST /", "", key), "upstream_unavailable")
	wantBody(t, send(g, "POST /", "", key), "outcome_unknown")
	if want := "upstream connection ended without a valid response"; !strings.Contains(log.String(), want) {
		t.Errorf("got the log %q, want %q", &log, want)
	}
}

// countedStore counts the checks and the reads that are no part of a request.
type countedStore struct {
	driver.Driver

	checks, reads atomic.Int32
	down          atomic.Bool
}

func (s *countedStore) Unwrap() driver.Driver { return s.Driver }

func (s *countedStore) Verify(context.Context, driver.VerifyParams) (driver.VerifyResult, error) {
	s.checks.Add(1)
	return driver.VerifyResult{Warnings: []string{"the disk is nearly full"}}, nil
}

func (s *countedStore) Inspect(context.Context, driver.InspectParams) (driver.InspectResult, error) {
	s.reads.Add(1)
	if s.down.Load() {
		return driver.InspectResult{}, errors.New("the cable is cut")
	}
	return driver.InspectResult{}, nil
}

func TestReadinessIsOneReadAndIsLoggedWhenItChanges(t *testing.T) {
	t.Parallel()
	store := &countedStore{Driver: stores.Memory(t)}
	s := serve(t, "routes: [{match: /a}, {match: /b}, {match: /c}]", store, numbering())
	answers := []int{200, 200, 503, 503, 200, 200}
	for _, want := range answers {
		store.down.Store(want != http.StatusOK)
		if got := statusOf(s.admin + "/readyz"); got != want {
			t.Errorf("got the status %d, want %d", got, want)
		}
	}
	testenv.Must(t, s.stop())

	if checks, reads := store.checks.Load(), int(store.reads.Load()); checks != 1 || reads != len(answers) {
		t.Errorf("got %d checks and %d reads, want 1 and %d", checks, reads, len(answers))
	}
	for _, want := range []string{"nearly full", "the cable is cut", "store available again"} {
		if strings.Count(s.log.String(), want) != 1 {
			t.Errorf("got the log\n%s\nwant %q once", &s.log, want)
		}
	}
}

// earlyDeadlines is the writer of a client whose read deadlines are reached earlier than they say.
type earlyDeadlines struct {
	http.ResponseWriter

	by time.Duration
}

func (w earlyDeadlines) Unwrap() http.ResponseWriter { return w.ResponseWriter }

func (w earlyDeadlines) SetReadDeadline(t time.Time) error {
	if !t.IsZero() {
		t = t.Add(-w.by)
	}
	return http.NewResponseController(w.ResponseWriter).SetReadDeadline(t)
}

func TestBodyThatSendsNothingIsEnded(t *testing.T) {
	t.Parallel()
	// The timeout also applies to the service, which a slow machine may not reach in a short one.
	g := before(t, "timeout: 1h\nroutes: [{match: /pay}, {match: /maybe, key: optional}]", func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
	})
	url := listen(t, func(w http.ResponseWriter, r *http.Request) {
		g.ServeHTTP(earlyDeadlines{w, time.Hour - 50*time.Millisecond}, r)
	})
	for request, want := range map[string]int{
		"POST /pay HTTP/1.1\r\nHost: a\r\n" + key + "\r\nContent-Length: 9\r\n\r\n{":                   408,
		"POST /pay HTTP/1.1\r\nHost: a\r\n" + key + "\r\nTransfer-Encoding: chunked\r\n\r\n1\r\n{\r\n": 408,
		"POST /pay HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n{":                                  400, // it is refused unread
		"POST /maybe HTTP/1.1\r\nHost: a\r\nContent-Length: 9\r\n\r\n{":                                408,
	} {
		conn := begin(t, url, request)
		if status, _, body := finalResponse(t, conn); status != want {
			t.Errorf("%q: got %d %q, want %d", request, status, body, want)
		}
		if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("%q: got %v, want a closed connection", request, err)
		}
	}
}

// deadlines is the writer of a client without a network. It notes the read deadline, which is never
// reached.
type deadlines struct {
	http.ResponseWriter

	current atomic.Pointer[time.Time]
}

func (d *deadlines) SetReadDeadline(t time.Time) error { d.current.Store(&t); return nil }

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func TestDeadlineOfABodyIsRenewedForEachPartAndEndsWithIt(t *testing.T) {
	t.Parallel()
	w := &deadlines{ResponseWriter: httptest.NewRecorder()}
	var served atomic.Bool
	g := before(t, "", func(http.ResponseWriter, *http.Request) {
		served.Store(true)
		if deadline := w.current.Load(); deadline == nil || !deadline.IsZero() {
			t.Errorf("got the deadline %v while the service works, want none", deadline)
		}
	})
	parts := 0
	r := httptest.NewRequest(http.MethodPost, "/", readerFunc(func([]byte) (int, error) {
		if deadline := w.current.Swap(nil); deadline == nil || deadline.IsZero() {
			t.Errorf("part %d has no new deadline", parts)
		}
		if parts++; parts > 3 {
			return 0, io.EOF
		}
		return 1, nil
	}))
	r.Header.Set("Idempotency-Key", "k")
	g.ServeHTTP(w, r)
	if parts <= 3 || !served.Load() {
		t.Errorf("the body was read %d times, and the service was called: %v; want the whole body to reach the service", parts, served.Load())
	}
}

func TestSlowUploadOutlastsTheTimeout(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessAll(t, "it waits for longer than a timeout that a slow machine can keep")
	for name, header := range map[string]string{"buffered": key, "passed on": "No-Key: 1"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := serve(t, "timeout: 5s\npolicy: {key: optional}", stores.Memory(t), func(w http.ResponseWriter, r *http.Request) {
				body, _ := io.ReadAll(r.Body)
				_, _ = w.Write(body)
			})
			conn := begin(t, s.url, "POST / HTTP/1.1\r\nHost: a\r\n"+header+"\r\nContent-Length: 30\r\n\r\n")
			for range 30 {
				time.Sleep(250 * time.Millisecond)
				_, _ = io.WriteString(conn, "x")
			}
			if status, _, body := finalResponse(t, conn); body != strings.Repeat("x", 30) {
				t.Errorf("got %d %q, want the whole body back", status, body)
			}
		})
	}
}

func TestDrainEndsOnlyTheEventStreamsOfGETRequests(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		request, kind string // kind "": the service sends no header
		floods, cut   bool
	}{
		"events":                   {request: "GET / HTTP/1.1", kind: "text/event-stream; charset=utf-8"},
		"events that nobody reads": {request: "GET / HTTP/1.1", kind: "text/event-stream", floods: true},
		"before the first event":   {request: "GET / HTTP/1.1\r\nAccept: text/event-stream"},
		"download":                 {request: "GET / HTTP/1.1\r\nAccept: text/event-stream", kind: "text/csv", cut: true},
		"slow answer":              {request: "GET / HTTP/1.1", cut: true},
		"events of a POST":         {request: "POST / HTTP/1.1\r\n" + key, kind: "text/event-stream", cut: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			arrived := make(chan struct{})
			s := serve(t, map[bool]string{true: "drain: 200ms", false: "drain: 1m"}[row.cut], stores.Memory(t), func(w http.ResponseWriter, r *http.Request) {
				if row.kind != "" {
					w.Header().Set("Content-Type", row.kind)
					_ = http.NewResponseController(w).Flush()
				}
				close(arrived)
				for row.floods && r.Context().Err() == nil {
					_, _ = w.Write(make([]byte, 1<<20))
				}
				select {
				case <-r.Context().Done():
				case <-t.Context().Done():
				}
			})
			conn := begin(t, s.url, row.request+"\r\nHost: a\r\n\r\n")
			<-arrived
			body := io.NopCloser(strings.NewReader(""))
			if row.kind != "" {
				res, err := http.ReadResponse(bufio.NewReader(conn), nil)
				testenv.Must(t, err)
				defer res.Body.Close()
				body = res.Body
			}

			if err := s.stop(); (err != nil) != row.cut {
				t.Errorf("got %v, want an error: %v", err, row.cut)
			}
			if _, err := io.Copy(io.Discard, body); err != nil && !row.cut && !row.floods {
				t.Errorf("got %v, want a stream that ends properly", err)
			}
		})
	}
}

func TestFirstResponseHasTheKeyAfterAnInformationalOne(t *testing.T) {
	t.Parallel()
	for _, early := range []int{http.StatusContinue, http.StatusEarlyHints} {
		s := serve(t, "", stores.Memory(t), func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(early) })
		for range 2 {
			_, header, _ := finalResponse(t, begin(t, s.url, "POST / HTTP/1.1\r\nHost: a\r\n"+key+"\r\n\r\n"))
			if got := header.Values("Idempotency-Key"); len(got) != 1 || got[0] != "k" {
				t.Errorf("after %d: got the keys %q, want k", early, got)
			}
		}
	}
}

func TestClientIsWarnedOnlyIfAnUnansweredRequestMayHaveTakenEffect(t *testing.T) {
	t.Parallel()
	crashes := listen(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	for _, c := range []struct {
		upstream, request string
		warned            bool
	}{
		{crashes, "POST /pay", true},
		{crashes, "GET /pay", false},
		{"http://" + testenv.Nobody, "POST /pay", false},
	} {
		g, err := configured("policy: {guarantee: at-most-once}", c.upstream, stores.Memory(t), new(testenv.Log))
		testenv.Must(t, err)

		w := send(g, c.request, "", "Idempotency-Key: pay-42")
		if w.Code != http.StatusBadGateway || strings.Contains(w.Body.String(), "may have taken effect") != c.warned {
			t.Errorf("%+v: got %d with %s, want 502", c, w.Code, w.Body)
		}
	}
}

func TestClientOfAnUnprotectedRouteIsNotToldThatItsKeyMakesARetrySafe(t *testing.T) {
	t.Parallel()
	crashes := listen(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	g, err := configured(`routes: [{match: "POST /pay"}]`, crashes, stores.Memory(t), new(testenv.Log))
	testenv.Must(t, err)

	wantBody(t, send(g, "POST /pay", "", "Idempotency-Key: pay-42"), "don't resend it with a new idempotency key")
	wantBody(t, send(g, "POST /refund", "", "Idempotency-Key: refund-42"), "resending it can repeat the effect")
}

func TestLogNamesTheKeyOfARequestThatTheServiceHasNotAnswered(t *testing.T) {
	t.Parallel()
	dies := listen(t, func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	for guarantee, unknown := range map[string]int{"at-least-once": 0, "at-most-once": 1} {
		var log testenv.Log
		g, err := configured("policy: {guarantee: "+guarantee+"}", dies, stores.Memory(t), &log)
		testenv.Must(t, err)

		w := send(g, "POST /pay", "{}", "Idempotency-Key: pay-42")
		if w.Code != http.StatusBadGateway || len(log.Lines("no response from upstream", "key=pay-42")) != 1 ||
			len(log.Lines("outcome unknown", "key=pay-42", "EOF")) != unknown {
			t.Errorf("%s: got %d and the log %q, want 502, the key, and %d lines about an unknown outcome", guarantee, w.Code, log.Lines(), unknown)
		}
	}
}
