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
	"github.com/idem-go/idem/internal/testenv/allstores"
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
	service := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, `{"amount":500,"id":"ch_1"}`)
	}))
	defer service.Close()

	program := filepath.Join(b.TempDir(), "idem")
	if out, err := exec.CommandContext(b.Context(), "go", "build", "-o", program, "github.com/idem-go/idem/cmd/idem").CombinedOutput(); err != nil {
		b.Fatalf("%v: %s", err, out)
	}
	gateway := testenv.Address(b)
	serve := exec.CommandContext(b.Context(), program, "serve", "--upstream", service.URL, "--listen", gateway,
		"--admin", "127.0.0.1:0", "--principal", "none", "--key-host", "shop", "--store", place.DSN+"#"+place.Table)
	testenv.Must(b, serve.Start())
	b.Cleanup(func() { _ = serve.Wait() })

	bare := testenv.Address(b)
	bareProxy.Start(b, route{Listen: bare, Upstream: service.URL})

	compareTurns(b, gatewayClients, payAt(b, gateway), payAt(b, bare))
}

// payAt waits until a server listens at the address, and returns a function that sends it a request
// with a new key.
func payAt(b *testing.B, address string) func(context.Context) error {
	b.Helper()
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: gatewayClients}}
	pay := func(ctx context.Context) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+address+"/payments", strings.NewReader(`{"amount":500}`))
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
