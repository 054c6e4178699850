package main

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
)

func TestDuplicatesOfASlowRequestReachTheServiceOnce(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service)
	answers := make(chan answer, 5)
	ask := func() {
		a, err := p.try(t.Context(), "/slow", "k", "500")
		if err != nil {
			t.Error(err)
		}
		answers <- a
	}
	go ask()
	awaitArrival(t, service, "/slow")
	for range 4 {
		go ask()
	}
	for range 4 {
		if a := <-answers; a.status != http.StatusConflict || a.header.Get("Retry-After") == "" {
			t.Errorf("got %+v, want the status 409 with Retry-After", a)
		}
	}
	_, err := get(t, service+"/release")
	testenv.Must(t, err)
	first, again := <-answers, p.post("/slow", "k", "500")
	if first.status != http.StatusCreated || again.body != first.body || again.header.Get("Idempotency-Replayed") != "true" ||
		again.header.Get("Set-Cookie") != "" {
		t.Errorf("got first %+v\nthen %+v\nwant a replay without the cookie", first, again)
	}
	if n := arrived(t, service, "/slow"); n != "1" {
		t.Errorf("%s requests reached the service, want 1", n)
	}
}

func TestResponseOutlivesTheGateway(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service)
	first := p.post("/pay", "k", "500")
	p.kill()
	p.restart()
	again := p.post("/pay", "k", "500")
	if first.status != http.StatusCreated || again.body != first.body || arrived(t, service, "/pay") != "1" {
		t.Errorf("got first %+v\nthen %+v\nwant one request to the service", first, again)
	}
	if a := p.post("/pay", "k", "900"); a.status != http.StatusUnprocessableEntity {
		t.Errorf("got %+v, want the status UnprocessableEntity", a)
	}
}

func TestGuaranteeHoldsIfTheGatewayIsKilled(t *testing.T) {
	t.Parallel()
	for guarantee, row := range map[string]struct {
		status  int
		arrived string
	}{
		"at-most-once":  {http.StatusConflict, "1"},
		"at-least-once": {http.StatusCreated, "2"},
	} {
		t.Run(guarantee, func(t *testing.T) {
			t.Parallel()
			service := upstream(t)
			p := start(t, "--upstream", service, "--guarantee", guarantee)
			broken := make(chan error)
			go func() { _, err := p.try(t.Context(), "/slow", "k", "500"); broken <- err }()
			awaitArrival(t, service, "/slow")
			p.kill()
			if <-broken == nil {
				t.Error("the client got a response from a gateway that was killed")
			}
			_, err := get(t, service+"/release")
			testenv.Must(t, err)
			p.endLeases()
			p.restart()
			if a, n := p.post("/slow", "k", "500"), arrived(t, service, "/slow"); a.status != row.status || n != row.arrived {
				t.Errorf("got %+v, and %s requests reached the service; want %+v", a, n, row)
			}
		})
	}
}

func TestResponseIsStoredEvenIfTheClientLeaves(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service, "--wait", "30s")
	ctx, cancel := context.WithCancel(t.Context())
	gone := make(chan struct{})
	go func() { defer close(gone); _, _ = p.try(ctx, "/slow", "k", "500") }()
	awaitArrival(t, service, "/slow")
	cancel()
	<-gone
	_, err := get(t, service+"/release")
	testenv.Must(t, err)
	if a := p.post("/slow", "k", "500"); a.status != http.StatusCreated || arrived(t, service, "/slow") != "1" {
		t.Errorf("got %+v, and %s requests reached the service; want the response to one request", a, arrived(t, service, "/slow"))
	}
}

func TestRequestIsGivenUpIfTheServiceSendsNothing(t *testing.T) {
	t.Parallel()
	for _, path := range []string{"/slow", "/half"} { // the service sends nothing, or only a part of its response
		for _, guarantee := range []string{"at-least-once", "at-most-once"} {
			t.Run(guarantee+path, func(t *testing.T) {
				t.Parallel()
				service := upstream(t)
				p := start(t, "--upstream", service, "--guarantee", guarantee, "--timeout", "2s")
				ctx, cancel := context.WithCancel(t.Context())
				gone := make(chan struct{})
				go func() { defer close(gone); _, _ = p.try(ctx, path, "k", "500") }()
				awaitArrival(t, service, path)
				cancel()
				<-gone
				a, err := p.try(t.Context(), path, "k", "500")
				for began := time.Now(); a.header.Get("Retry-After") != "" && time.Since(began) < time.Minute; { // the first request is still running
					time.Sleep(50 * time.Millisecond)
					a, err = p.try(t.Context(), path, "k", "500")
				}
				n := arrived(t, service, path)
				switch {
				case guarantee == "at-most-once":
					if !strings.Contains(a.body, "outcome_unknown") || a.header.Get("Retry-After") != "" || n != "1" {
						t.Errorf("got %+v, %v, and %s requests reached the service; want a final unknown outcome after one request", a, err, n)
					}
				case n != "2":
					t.Errorf("got %+v, %v, and %s requests reached the service; want the retry to reach it", a, err, n)
				case path == "/slow" && (a.status != http.StatusGatewayTimeout || !strings.Contains(a.body, "upstream_timeout")):
					t.Errorf("got %+v, %v; want a problem document about the timeout", a, err)
				case path == "/half" && err == nil:
					t.Errorf("a part of a response was stored as a whole one: %+v", a)
				}
			})
		}
	}
}

func TestRequestCanBeRetriedIfTheServiceWasDown(t *testing.T) {
	t.Parallel()
	for _, guarantee := range []string{"at-least-once", "at-most-once"} {
		t.Run(guarantee, func(t *testing.T) {
			t.Parallel()
			service := upstream(t)
			p := start(t, "--upstream", "http://"+testenv.Nobody, "--guarantee", guarantee)
			for range 2 { // nothing has run, so even an AtMostOnce request can be retried
				a := p.post("/pay", "k", "500")
				if a.status != http.StatusBadGateway || a.header.Get("Content-Type") != "application/problem+json" || strings.Contains(a.body, testenv.Nobody) {
					t.Errorf("got %+v, want a problem document with the status 502 and without the address of the service", a)
				}
			}
			p.kill()
			p.args = append(p.args, "--upstream", service)
			p.restart()
			if a := p.post("/pay", "k", "500"); a.status != http.StatusCreated || a.header.Get("Idempotency-Replayed") != "" {
				t.Errorf("got %+v, want the response of a new run", a)
			}
		})
	}
}

func TestGuaranteeDecidesWhetherAnInterruptedRequestRunsAgain(t *testing.T) {
	t.Parallel()
	for guarantee, row := range map[string]struct {
		second  int
		arrived string
	}{
		"at-least-once": {http.StatusBadGateway, "3"},
		"at-most-once":  {http.StatusConflict, "2"},
	} {
		t.Run(guarantee, func(t *testing.T) {
			t.Parallel()
			service := upstream(t)
			p := start(t, "--upstream", service, "--guarantee", guarantee)
			for _, body := range []string{"500", ""} {
				key := "k" + body
				p.post("/pay", "warm"+body, "") // opens a connection; if it breaks, Go's transport could send the next request twice
				if a := p.post("/die"+body, key, body); a.status != http.StatusBadGateway {
					t.Errorf("got %+v, want the status BadGateway", a)
				}
				if n := arrived(t, service, "/die"+body); n != "1" {
					t.Errorf("one request with the body %q has reached the service %s times", body, n)
				}
			}
			p.post("/die", "again", "1")
			if a := p.post("/die", "again", "1"); a.status != row.second || arrived(t, service, "/die") != row.arrived {
				t.Errorf("got %+v, and %s requests reached the service; want %+v", a, arrived(t, service, "/die"), row)
			}
		})
	}
}

func TestServiceGetsTheFenceButNoHopByHopHeaders(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.url+"/echo", strings.NewReader("12345"))
	testenv.Must(t, err)
	r.Host = "shop.example"
	r.Header = http.Header{
		"Idempotency-Key": {`"k"`}, "Connection": {"X-Hop"}, "X-Hop": {"1"}, "Te": {"gzip"}, "Keep-Alive": {"timeout=5"}, "Proxy-Authorization": {"secret"},
		"Idempotency-Fence": {"999"}, "X-Forwarded-For": {"1.2.3.4"}, "Authorization": {"Bearer t"},
	}
	a, err := do(r)
	testenv.Must(t, err)
	var seen struct {
		Headers map[string]string `json:"headers"`
		Length  int               `json:"length"`
	}
	testenv.Must(t, json.Unmarshal([]byte(a.body), &seen))
	h := seen.Headers
	for _, hop := range []string{"x-hop", "te", "keep-alive", "proxy-authorization", "transfer-encoding"} {
		if h[hop] != "" {
			t.Errorf("the service got the hop-by-hop header %s: %q", hop, h[hop])
		}
	}
	if h["host"] != "shop.example" || h["authorization"] != "Bearer t" || h["idempotency-key"] != `"k"` || h["x-forwarded-for"] != "127.0.0.1" ||
		len(h["idempotency-fence"]) < 10 || h["idempotency-attempt"] != "1" || seen.Length != 5 {
		t.Errorf("the service got %+v", seen)
	}
}

func TestBodiesOfUnknownLengthAreStoredAndLargeOnesStream(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service, "--max-body", "3000000")
	for range 2 {
		if a := p.post("/unknown-length", "k", ""); a.body != "one,two" {
			t.Errorf("got %+v, want the body \"one,two\"", a)
		}
	}
	if a := p.post("/large", "k", ""); len(a.body) != 5<<20 {
		t.Errorf("got status %d with %d bytes, want %d bytes", a.status, len(a.body), 5<<20)
	}
	if a := p.post("/large", "k", ""); a.body != "" || a.header.Get("Idempotency-Replayed") != "omitted" {
		t.Errorf("got status %d with %d bytes and %v, want a replay without a body", a.status, len(a.body), a.header)
	}
	if n := arrived(t, service, "/large"); n != "1" {
		t.Errorf("%s requests reached the service, want 1", n)
	}
	if a := p.post("/echo", "k", strings.Repeat("x", 3_000_000)); !strings.Contains(a.body, `"length": 3000000`) {
		t.Errorf("got %+v, want the service to get the whole body", a)
	}
	// The client may still be sending when the connection closes.
	if a, err := p.try(t.Context(), "/echo", "k2", strings.Repeat("x", 3_000_001)); err == nil && a.status != http.StatusRequestEntityTooLarge {
		t.Errorf("got %+v, want the status 413", a)
	}
	// If the client does not say how long the body is, the gateway adds the length.
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.url+"/echo", io.MultiReader(strings.NewReader("12"), strings.NewReader("3")))
	testenv.Must(t, err)
	r.Header.Set("Idempotency-Key", "k3")
	if a, err := do(r); err != nil || !strings.Contains(a.body, `"length": 3}`) {
		t.Errorf("got %+v, %v, want the service to get 3 bytes", a, err)
	}
}

func TestEventsAreForwardedAtOnce(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service)
	r, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.url+"/events", http.NoBody)
	testenv.Must(t, err)
	r.Header.Set("Idempotency-Key", "k")
	res, err := client.Do(r)
	testenv.Must(t, err)
	defer res.Body.Close()
	events := bufio.NewReader(res.Body)
	if line, err := events.ReadString('\n'); err != nil || line != "data: first\n" {
		t.Fatalf("got %q, %v, want the first event at once", line, err)
	}
	_, err = get(t, service+"/release") // lets the service send the second event
	testenv.Must(t, err)
	rest, err := io.ReadAll(events)
	if err != nil || !strings.Contains(string(rest), "second") {
		t.Errorf("got %q, %v, want the second event", rest, err)
	}
}

func TestRunningRequestsFinishWhenTheGatewayStops(t *testing.T) {
	t.Parallel()
	service := upstream(t)
	p := start(t, "--upstream", service)
	over := make(chan answer)
	go func() {
		a, err := p.try(t.Context(), "/slow", "k", "500")
		if err != nil {
			t.Error(err)
		}
		over <- a
	}()
	awaitArrival(t, service, "/slow")
	testenv.Must(t, p.cmd.Process.Signal(syscall.SIGTERM))
	for began := time.Now(); ; time.Sleep(time.Millisecond) {
		a, err := get(t, p.admin+"/readyz")
		if err == nil && a.status == http.StatusServiceUnavailable {
			break
		}
		if time.Since(began) > time.Minute {
			t.Fatalf("the gateway is still ready a minute after the signal to stop: %+v, %v", a, err)
		}
	}
	if a, err := get(t, p.admin+"/healthz"); err != nil || a.status != http.StatusOK {
		t.Errorf("/healthz got %+v, %v, want the status 200 until the end", a, err)
	}
	_, err := get(t, service+"/release")
	testenv.Must(t, err)
	if a := <-over; a.status != http.StatusCreated {
		t.Errorf("got %+v, want the status Created", a)
	}
	if err := <-p.over; err != nil {
		t.Error("the gateway ended with the error", err)
	}
}
