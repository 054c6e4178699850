package main

import (
	"context"
	"net"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"
)

const gatewayConfig = `
policy:
  guarantee: at-least-once
  principal: Customer
routes:
  - match: POST /users/{user}/charges
`

// overGateway sends a request through the command idem, which is in the folder of this program. It
// uses only SQLite, because the first gateway could not be told the name of its table.
func overGateway(ctx context.Context, p *play) string {
	if p.place.sqlDriver != "sqlite" {
		return notApplicable
	}
	service := httptest.NewServer(p)
	defer service.Close()

	database, _, _ := strings.Cut(strings.TrimPrefix(p.place.dsn, "file:"), "?")
	config := database + ".yaml"
	check(os.WriteFile(config, []byte(gatewayConfig), 0o600))

	address := os.Getenv("IDEM_TEST_GATEWAY")
	program := filepath.Join(filepath.Dir(os.Args[0]), "idem")
	gateway := exec.CommandContext(ctx, program, "serve", "--keys-per-host",
		"--listen", address, "--admin", "127.0.0.1:0", "--upstream", service.URL, "--store", "sqlite:"+database, "--config", config)
	check(gateway.Start())
	defer func() {
		_ = gateway.Process.Kill()
		_ = gateway.Wait()
	}()

	for ; ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		if conn, err := new(net.Dialer).DialContext(ctx, "tcp", address); err == nil {
			check(conn.Close())
			break
		}
	}
	return p.post(ctx, httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: address}), "/users/ann/charges", jsonType, jsonBody)
}
