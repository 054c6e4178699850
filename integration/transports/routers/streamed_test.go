package routers_test

import (
	"bufio"
	"encoding/hex"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	fiber2 "github.com/gofiber/fiber/v2"
	fiber3 "github.com/gofiber/fiber/v3"
	"github.com/valyala/fasthttp"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemfiber2"
	"github.com/idem-go/idem/transports/idemfiber3"
	"github.com/idem-go/idem/transports/idemhttp"
)

// streamingServers stream each request's body, and respond with what their handler received. They
// omit the Date header, for which fasthttp starts a goroutine that never exits.
var streamingServers = map[string]func(rules.Middleware) *fasthttp.Server{
	"idemfiber2": func(protect rules.Middleware) *fasthttp.Server {
		app := fiber2.New(fiber2.Config{StreamRequestBody: true, DisableDefaultDate: true})
		app.Post("/", idemfiber2.Middleware(protect), func(c *fiber2.Ctx) error { return c.SendString(string(c.Body())) })
		app.Handler() // builds the routes
		return app.Server()
	},
	"idemfiber3": func(protect rules.Middleware) *fasthttp.Server {
		app := fiber3.New(fiber3.Config{StreamRequestBody: true, DisableDefaultDate: true})
		app.Post("/", idemfiber3.Middleware(protect), func(c fiber3.Ctx) error { return c.SendString(string(c.Body())) })
		app.Handler()
		return app.Server()
	},
}

// streamedOrder is longer than the 8 KiB that fasthttp reads before it calls a handler.
var streamedOrder = strings.Repeat("0123456789", 2000)

func TestStreamedBodyThatIsCutOffLeavesItsKeyFree(t *testing.T) {
	t.Parallel()
	const withKey = "Idempotency-Key: k\r\n"
	for router, newServer := range streamingServers {
		for _, sent := range []int{1, 4 << 10, 8<<10 - 1, 8 << 10, 8<<10 + 1, len(streamedOrder) - 1} {
			t.Run(fmt.Sprint(router, "/", sent), func(t *testing.T) {
				t.Parallel()
				protect, err := idemhttp.New(stores.Operation(t, "orders", stores.Memory(t), idem.AtMostOnce), idemhttp.WithoutPrincipal())
				testenv.Must(t, err)
				server := newServer(protect)

				if got := postOrder(t, server, withKey, sent); strings.HasPrefix(got, "HTTP/1.1 200") {
					t.Error("got a success for part of the body, want a refusal")
				}
				wantWholeOrder(t, postOrder(t, server, withKey, len(streamedOrder)))
			})
		}
	}
}

// Under ExactlyOnce, a request without a key is protected too, but idem doesn't read its body to
// the end.
func TestStreamedBodyThatHTTPMiddlewarePeekedAtReachesAProtectedHandler(t *testing.T) {
	t.Parallel()
	for router, newServer := range streamingServers {
		t.Run(router, func(t *testing.T) {
			t.Parallel()
			orders := stores.Operation(t, "orders", allstores.Open(t, testenv.SQLite), idem.ExactlyOnce)
			protect, err := idemhttp.New(orders, idemhttp.WithoutPrincipal(), idemhttp.WithOptionalKey())
			testenv.Must(t, err)
			server := newServer(func(next http.Handler) http.Handler { return peekAtBody(protect(next)) })

			for _, header := range []string{"", "Idempotency-Key: k\r\n"} {
				wantWholeOrder(t, postOrder(t, server, header, len(streamedOrder)))
			}
		})
	}
}

func TestStreamedBodyThatHTTPMiddlewareDecodedReachesTheHandler(t *testing.T) {
	t.Parallel()
	for router, newServer := range streamingServers {
		t.Run(router, func(t *testing.T) {
			t.Parallel()
			protect, err := idemhttp.New(stores.Operation(t, "orders", stores.Memory(t), idem.AtLeastOnce), idemhttp.WithoutPrincipal())
			testenv.Must(t, err)
			server := newServer(func(next http.Handler) http.Handler { return decodeHexBody(protect(next)) })

			_, body, _ := strings.Cut(postOrder(t, server, "Idempotency-Key: k\r\n", len(streamedOrder)), "\r\n\r\n")
			if hex.EncodeToString([]byte(body)) != streamedOrder {
				t.Errorf("got %d bytes, want the %d decoded ones", len(body), hex.DecodedLen(len(streamedOrder)))
			}
		})
	}
}

func decodeHexBody(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.Body = io.NopCloser(hex.NewDecoder(r.Body))
		next.ServeHTTP(w, r)
	})
}

func peekAtBody(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := bufio.NewReader(r.Body)
		_, _ = body.Peek(1)
		r.Body = io.NopCloser(body)
		next.ServeHTTP(w, r)
	})
}

// postOrder announces all of streamedOrder, sends that many of its bytes, and returns the raw
// response, if there is one.
func postOrder(t *testing.T, server *fasthttp.Server, header string, sent int) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	testenv.Must(t, err)
	defer listener.Close()
	client, err := net.Dial("tcp", listener.Addr().String())
	testenv.Must(t, err)
	defer client.Close()
	accepted, err := listener.Accept()
	testenv.Must(t, err)
	go func() { _ = server.ServeConn(accepted) }()

	_, err = fmt.Fprintf(client, "POST / HTTP/1.1\r\nHost: shop\r\n%sContent-Length: %d\r\n\r\n%s", header, len(streamedOrder), streamedOrder[:sent])
	testenv.Must(t, err)
	testenv.Must(t, client.(*net.TCPConn).CloseWrite())
	response, err := io.ReadAll(client)
	testenv.Must(t, err)
	return string(response)
}

func wantWholeOrder(t *testing.T, response string) {
	t.Helper()
	if head, body, _ := strings.Cut(response, "\r\n\r\n"); body != streamedOrder {
		t.Errorf("got %d bytes with %q, want all %d bytes of the order", len(body), head, len(streamedOrder))
	}
}
