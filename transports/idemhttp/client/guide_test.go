package idemclient_test

import (
	"net"
	"net/http"
	"os"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)

// restartingServer is down until a given time, and records the key of every attempt.
type restartingServer struct {
	backAt    time.Time
	whileDown int // the status from a proxy or from the middleware, or 0 to refuse the connection
	keys      map[string]bool
}

func (s *restartingServer) RoundTrip(r *http.Request) (*http.Response, error) {
	s.keys[r.Header.Get(idemclient.DefaultKeyHeader)] = true
	res := &http.Response{StatusCode: s.whileDown, Header: http.Header{}, Body: http.NoBody, Request: r}
	switch {
	case !time.Now().Before(s.backAt):
		res.StatusCode = http.StatusCreated
	case s.whileDown == 0:
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	case s.whileDown == http.StatusServiceUnavailable:
		res.Header.Set("Retry-After", "1")
	}
	return res, nil
}

func TestSetupInTheGuideOutlastsARestartAlthoughTheDefaultDoesNot(t *testing.T) {
	t.Parallel()
	guide, err := os.ReadFile("../../../docs/how-to/write-a-client.md")
	testenv.Must(t, err)
	setup := regexp.MustCompile(`NewTransport\(nil, idemclient\.WithMaxTries\((\d+)\)\)`).FindSubmatch(guide)
	if setup == nil {
		t.Fatal("the guide doesn't pass WithMaxTries to NewTransport")
	}
	triesInGuide, err := strconv.ParseUint(string(setup[1]), 10, 16)
	testenv.Must(t, err)

	synctest.Test(t, func(t *testing.T) {
		for _, whileDown := range []int{0, http.StatusBadGateway, http.StatusServiceUnavailable} {
			for tries, wantPaid := range map[uint]bool{uint(triesInGuide): true, idemclient.DefaultMaxTries: false} {
				server := &restartingServer{backAt: time.Now().Add(time.Minute), whileDown: whileDown, keys: map[string]bool{}}
				transport, err := idemclient.NewTransport(server, idemclient.WithMaxTries(tries))
				testenv.Must(t, err)

				res, err := (&http.Client{Transport: transport}).Post("http://127.0.0.1/payments", "text/plain", strings.NewReader("500"))
				paid := err == nil && res.StatusCode == http.StatusCreated
				if err == nil {
					testenv.Must(t, res.Body.Close())
				}
				if paid != wantPaid || len(server.keys) != 1 {
					t.Errorf("status %d while down, %d tries: got paid = %v with the keys %v, want %v with one key",
						whileDown, tries, paid, server.keys, wantPaid)
				}
			}
		}
	})
}
