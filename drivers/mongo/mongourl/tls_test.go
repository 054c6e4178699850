package mongourl

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/stores"
)

// startWithTLS starts a server that insists on TLS and on a client certificate, and returns its
// port.
func startWithTLS(t *testing.T, certificates string) string {
	t.Helper()

	port := strconv.Itoa(testenv.Port(t))
	server := exec.CommandContext(t.Context(), testenv.Backend(t, testenv.Mongod),
		"--bind_ip=127.0.0.1", "--port="+port, "--nounixsocket", "--dbpath="+t.TempDir(),
		"--tlsMode=requireTLS", "--tlsCertificateKeyFile="+certificates+"/server.pem", "--tlsCAFile="+certificates+"/ca.crt")
	log, err := server.StdoutPipe()
	testenv.Must(t, err)
	testenv.Must(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })

	var last string

	for lines := bufio.NewScanner(log); lines.Scan(); {
		if last = lines.Text(); strings.Contains(last, "Waiting for connections") {
			go func() { _, _ = io.Copy(io.Discard, log) }()

			return port
		}
	}

	t.Fatalf("mongod has ended after: %s", last)

	return ""
}

func TestServerIsCheckedAsTheURLAsks(t *testing.T) {
	t.Parallel()

	const accepted = "has no collection" // the server has answered

	dir := testenv.Certificates(t)
	fill := strings.NewReplacer("DIR", dir, "PORT", startWithTLS(t, dir), "CLIENT", "tlsCertificateKeyFile="+dir+"/client.pem")

	for i, c := range []struct{ address, want string }{
		{"localhost:PORT/shop?tls=true&tlsCAFile=DIR/ca.crt&CLIENT", accepted},
		{"localhost:PORT/shop?ssl=true&ssl_ca_certs=DIR/ca.crt&ssl_certfile=DIR/client.crt&ssl_keyfile=DIR/client.key", accepted},
		{"127.0.0.1:PORT/shop?tlsAllowInvalidHostnames=true&tlsCAFile=DIR/ca.crt&CLIENT", accepted},
		{"127.0.0.1:PORT/shop?tlsInsecure=true&CLIENT", accepted},
		{"127.0.0.1:PORT/shop?tlsCAFile=DIR/ca.crt&CLIENT&serverSelectionTimeoutMS=5000", "cannot connect to the store"},
		{"localhost:PORT/shop?sslmode=verify-ca&sslrootcert=DIR/other.crt&CLIENT&serverSelectionTimeoutMS=5000", "cannot connect to the store"},
	} {
		t.Run(strconv.Itoa(i), func(t *testing.T) {
			t.Parallel()

			_, err := stores.Open(t.Context(), "mongodb://"+fill.Replace(c.address), stores.Options{Existing: true})
			if !strings.Contains(fmt.Sprint(err), c.want) {
				t.Errorf("%s: got %v, want %q", c.address, err, c.want)
			}
		})
	}
}
