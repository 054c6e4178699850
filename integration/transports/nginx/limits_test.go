package nginx_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

// wholeGuide runs the service behind all that the guide configures: nginx, the gateway, and nginx
// again. It returns the address for clients.
func wholeGuide(t *testing.T, h http.HandlerFunc) string {
	t.Helper()
	instance := service(t, h)
	return login(t, gateway(t, balancer(t, instance, instance), fromGuide(t, "upstream:")))
}

func TestLargestBodyOfTheGuideReachesTheService(t *testing.T) {
	t.Parallel()
	const size = 8 << 20
	fromGuide(t, "maxBody: 8MiB")
	address := wholeGuide(t, func(w http.ResponseWriter, r *http.Request) {
		n, _ := io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, n, " bytes")
	})
	got := post(t, client, "http://"+address+"/uploads", strings.Repeat("x", size))
	wantAnswer(t, got, answer{status: http.StatusOK, body: fmt.Sprint(size, " bytes")})
}

func TestEventArrivesBeforeItsStreamEnds(t *testing.T) {
	t.Parallel()
	const event = "data: 1\n"
	address := wholeGuide(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprint(w, event, "\n")
		_ = http.NewResponseController(w).Flush()
		<-r.Context().Done()
	})
	res, err := client.Get("http://" + address + "/events")
	testenv.Must(t, err)
	defer res.Body.Close()
	if got, err := bufio.NewReader(res.Body).ReadString('\n'); got != event {
		t.Errorf("got %q, %v, want %q", got, err, event)
	}
}

func TestWebSocketCarriesDataInBothDirections(t *testing.T) {
	t.Parallel()
	address := wholeGuide(t, func(w http.ResponseWriter, r *http.Request) {
		isUpgrade := strings.EqualFold(r.Header.Get("Connection"), "upgrade") && strings.EqualFold(r.Header.Get("Upgrade"), "websocket")
		if !isUpgrade || !r.ProtoAtLeast(1, 1) {
			http.Error(w, "this is no WebSocket", http.StatusBadRequest)
			return
		}
		conn, received, err := http.NewResponseController(w).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n")
		line, _ := received.ReadString('\n')
		fmt.Fprint(conn, "echo of ", line)
	})

	for _, protocol := range []string{"websocket", "WebSocket", "WEBSOCKET"} {
		t.Run(protocol, func(t *testing.T) {
			t.Parallel()
			wantEcho(t, address, protocol)
		})
	}
}

// wantEcho upgrades a connection to the protocol, and checks that the service echoes a line.
func wantEcho(t *testing.T, address, protocol string) {
	t.Helper()
	conn, err := net.Dial("tcp", address)
	testenv.Must(t, err)
	defer conn.Close()
	testenv.Must(t, conn.SetDeadline(time.Now().Add(time.Minute)))
	fmt.Fprintf(conn, "GET /live HTTP/1.1\r\nHost: shop\r\nConnection: keep-alive, Upgrade\r\nUpgrade: %s\r\n\r\n", protocol)
	received := bufio.NewReader(conn)
	res, err := http.ReadResponse(received, nil)
	testenv.Must(t, err)
	defer res.Body.Close()
	if res.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("got the status %d, want 101", res.StatusCode)
	}
	fmt.Fprintln(conn, "ping")
	if got, err := received.ReadString('\n'); got != "echo of ping\n" {
		t.Errorf("got %q, %v, want the echo of ping", got, err)
	}
}

// durationAfter returns the duration that follows the name of a setting in a configuration, or 0.
func durationAfter(t *testing.T, name, config string) time.Duration {
	t.Helper()
	setting := regexp.MustCompile(`(?m)^ *` + name + ` +(\w+)`).FindStringSubmatch(config)
	if setting == nil {
		return 0
	}
	d, err := time.ParseDuration(setting[1])
	testenv.Must(t, err)
	return d
}

func TestNginxWaitsLongerThanTheGateway(t *testing.T) {
	t.Parallel()
	timeout := durationAfter(t, "timeout:", fromGuide(t, "\ntimeout:"))
	for _, which := range []string{ofBalancer, ofLogin} {
		for _, name := range []string{"proxy_read_timeout", "proxy_send_timeout", "client_body_timeout", "send_timeout"} {
			if got := durationAfter(t, name, fromExample(t, which)); got <= timeout {
				t.Errorf("%s: got a %s of %v, want more than %v", which, name, got, timeout)
			}
		}
	}
}
