package benchmarks_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
)

const (
	gatewayClients = 64

	// bareProxy has its own process, as the gateway has.
	bareProxy testenv.Child[route] = "IDEM_BENCH_PROXY"
)

type route struct {
	Listen   string `json:"listen"`
	Upstream string `json:"upstream"`
}

func TestMain(m *testing.M) {
	bareProxy.Main(func(r route) error {
		upstream, err := url.Parse(r.Upstream)
		if err != nil {
			return err
		}
		proxy := httputil.NewSingleHostReverseProxy(upstream)
		proxy.Transport = &http.Transport{MaxIdleConnsPerHost: gatewayClients}
		return http.ListenAndServe(r.Listen, proxy)
	})
	m.Run()
}

// BenchmarkGateway compares first requests through `idem serve` on PostgreSQL with requests through
// the reverse proxy of the standard library. See compareTurns for the metrics.
func BenchmarkGateway(b *testing.B) {
	place := allstores.NewPlace(b, testenv.Postgres)
	gateway, bare := startProxies(b, startService(b), place.DSN+"#"+place.Table)
	const body = `{"amount":500}`
	compareTurns(b, gatewayClients, payAt(b, gateway, body), payAt(b, bare, body))
}

// BenchmarkGatewayBody sends 20 JSON requests in a row through the same two proxies, with the
// service and the store each 1 ms away. See compareTasks for the metrics.
func BenchmarkGatewayBody(b *testing.B) {
	onDistantServers(b, func(b *testing.B, server testenv.Name) {
		b.Helper()
		gateway, bare := startProxies(b, delayed(b, startService(b), time.Millisecond), openDistantStore(b, server).url)
		for _, size := range []int{1000, 900_000} {
			b.Run(fmt.Sprint("bytes=", size), func(b *testing.B) {
				body := []byte("[")
				for i := 0; len(body) < size; i++ {
					body = fmt.Appendf(body, `{"sku":%q,"quantity":%d,"price":19.99},`, rand.Text()[:16], i)
				}
				body[len(body)-1] = ']'

				sendTo := func(address string) task {
					pay := payAt(b, address, string(body))
					return unprepared(func() {
						for range 20 {
							testenv.Must(b, pay(b.Context()))
						}
					})
				}
				compareTasks(b, 5, sendTo(gateway), sendTo(bare))
			})
		}
	})
}

// startService returns the URL of a service that reads each request and accepts it.
func startService(b *testing.B) string {
	b.Helper()
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, `{"amount":500,"id":"ch_1"}`)
	}))
	b.Cleanup(service.Close)
	return service.URL
}

// startProxies starts the gateway and a bare proxy in front of the service, and returns their
// addresses.
func startProxies(b *testing.B, service, store string) (gateway, bare string) {
	b.Helper()
	program := buildCommand(b)
	gateway = testenv.Address(b)
	serve := exec.CommandContext(b.Context(), program, "serve", "--upstream", service, "--listen", gateway,
		"--admin", "127.0.0.1:0", "--guarantee", "at-least-once", "--principal", "none", "--key-host", "shop", "--store", store)
	testenv.Must(b, serve.Start())
	b.Cleanup(func() { _ = serve.Wait() })

	bare = testenv.Address(b)
	bareProxy.Start(b, route{Listen: bare, Upstream: service})
	return gateway, bare
}

// payAt waits until a server listens at the address, and returns a function that sends it a request
// with a new key.
func payAt(b *testing.B, address, body string) func(context.Context) error {
	b.Helper()
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: gatewayClients}}
	pay := func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/payments", strings.NewReader(body))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("Idempotency-Key", rand.Text())

		res, err := client.Do(req)
		if err != nil {
			return err
		}
		defer res.Body.Close()
		if res.StatusCode != http.StatusCreated {
			return fmt.Errorf("got the status %d, want 201", res.StatusCode)
		}
		_, err = io.Copy(io.Discard, res.Body)
		return err
	}

	deadline := time.Now().Add(time.Minute)
	for pay(b.Context()) != nil && time.Now().Before(deadline) {
		time.Sleep(20 * time.Millisecond)
	}
	return pay
}

// buildCommand returns the path of a new build of the idem command.
func buildCommand(b *testing.B) string {
	b.Helper()
	program := filepath.Join(b.TempDir(), "idem")
	if out, err := exec.CommandContext(b.Context(), "go", "build", "-o", program, "github.com/idem-go/idem/cmd/idem").CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	return program
}
