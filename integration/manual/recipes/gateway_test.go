package recipes_test

// This file follows run-the-gateway.md.

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

// startGateway runs an at-most-once gateway on the shop's store until the test ends, and returns
// its URL.
func (s *shop) startGateway(upstream string, flags ...string) string {
	s.t.Helper()
	args := append([]string{
		"serve", "--store", s.dsn, "--upstream", upstream, "--listen", "127.0.0.1:0", "--admin", "127.0.0.1:0",
		"--guarantee", "at-most-once", "--principal", "none", "--log-format", "json",
	}, flags...)
	command := exec.CommandContext(s.t.Context(), must(buildCommand()), args...)
	log := bufio.NewScanner(must(command.StderrPipe()))
	testenv.Must(s.t, command.Start())
	s.t.Cleanup(func() { _ = command.Wait() })

	for log.Scan() {
		s.t.Log(log.Text())
		var line struct {
			Message string `json:"msg"`
			Address string `json:"address"`
		}
		testenv.Must(s.t, json.Unmarshal(log.Bytes(), &line))
		if line.Message == "listening" {
			return "http://" + line.Address
		}
	}
	s.t.Fatal("the gateway exited before it was listening")
	return ""
}

func TestKeyHostThatIsAddedLaterMustBeTheStoredHost(t *testing.T) {
	t.Parallel()
	soonAndDaysLater(t, func(t *testing.T, s *shop, pause time.Duration) {
		t.Helper()
		service := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
			if _, err := s.bank.pay(rand.Text(), r.URL.Path[1:]); err != nil {
				panic(http.ErrAbortHandler)
			}
		}))
		defer service.Close()
		order := func(gateway, host string) (statuses []int) {
			for _, item := range []string{"tea", "cake"} {
				r := must(http.NewRequestWithContext(t.Context(), http.MethodPost, gateway+"/"+item, http.NoBody))
				r.Host = host
				r.Header.Set("Idempotency-Key", item)
				response, err := service.Client().Do(r)
				testenv.Must(t, err)
				testenv.Must(t, response.Body.Close())
				statuses = append(statuses, response.StatusCode)
			}
			return statuses
		}

		s.bank.next(none, lostReply)
		expect(t, "the first requests", order(s.startGateway(service.URL, "--keys-per-host"), "a.test:8080"), []int{200, 502})
		s.passAndPurge(pause)
		expect(t, "the retries", order(s.startGateway(service.URL, "--key-host", "a.test:8080"), "b.test:8080"), []int{200, 409})
		expect(t, "charges", s.bank.charges(), "tea, cake")

		order(s.startGateway(service.URL, "--key-host", "shop"), "a.test:8080")
		expect(t, "charges with another keyHost", s.bank.charges(), "tea, cake, tea, cake")
	})
}
