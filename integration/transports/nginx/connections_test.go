package nginx_test

import (
	"fmt"
	"io"
	"net/http"
	"regexp"
	"sync"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

const (
	atMostOncePolicy = "policy: {principal: none, guarantee: at-most-once, lease: 10m}"
	payment          = `{"amount":500}`
)

// A connection that nginx closes keeps its port for a minute, so one connection per request would
// use up the ports.
func TestNginxReusesItsConnectionToTheGateway(t *testing.T) {
	t.Parallel()
	address := login(t, service(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		fmt.Fprint(w, r.RemoteAddr)
	}))

	ports := map[string]bool{}
	for range 20 {
		got := pay(t, address)
		wantAnswer(t, got, answer{status: http.StatusOK})
		ports[got.body] = true
	}
	if len(ports) != 1 {
		t.Errorf("20 consecutive requests used %d ports, want 1", len(ports))
	}
}

func TestOnlyAWebSocketIsForwardedAsAnUpgrade(t *testing.T) {
	t.Parallel()
	// A Node.js server with WebSockets passes every upgrade to its WebSocket code, which rejects a
	// POST.
	instance := service(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "" {
			w.WriteHeader(http.StatusMethodNotAllowed)
		}
	})
	for name, address := range map[string]string{
		"in front of the gateway": login(t, gateway(t, instance, atMostOncePolicy)),
		"behind the gateway":      gateway(t, balancer(t, instance, instance), atMostOncePolicy),
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for _, protocol := range []string{"h2c", "TLS/1.2", "not-a-websocket"} { // Java's HttpClient offers h2c by default
				header := withKey("pay-" + protocol)
				header.Set("Connection", "Upgrade")
				header.Set("Upgrade", protocol)
				wantAnswer(t, payWith(t, address, header, payment), answer{status: http.StatusOK})
			}
		})
	}
}

func TestPaymentThatAFullBalancerRejectsCanBeRetried(t *testing.T) {
	t.Parallel()
	const payments = 300 // each needs two connections, and nginx has 512 by default

	arrived := make(chan struct{}, 2*payments)
	recovered := make(chan struct{})
	endStall := sync.OnceFunc(func() { close(recovered) })
	defer endStall()
	instance := service(t, func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		arrived <- struct{}{}
		<-recovered
	})
	g := gateway(t, balancer(t, instance, instance), atMostOncePolicy)

	var requests sync.WaitGroup
	var rejected []string
	for i := range payments {
		key := fmt.Sprint("pay-", i)
		answered := make(chan answer, 1)
		requests.Go(func() { answered <- payWith(t, g, withKey(key), payment) })
		select {
		case <-arrived:
		case got := <-answered:
			wantAnswer(t, got, unavailable)
			rejected = append(rejected, key)
		}
	}
	endStall()
	requests.Wait()

	if len(rejected) == 0 {
		t.Fatal("the balancer was never full")
	}
	for _, key := range rejected {
		wantAnswer(t, payWith(t, g, withKey(key), payment), answer{status: http.StatusOK})
	}
}

func TestPaymentCanBeRetriedAfterNginxTriedEveryInstance(t *testing.T) {
	t.Parallel()
	config := regexp.MustCompile(`proxy_next_upstream +off;`).ReplaceAllString(fromExample(t, ofBalancer), "")

	t.Run("all are down", func(t *testing.T) {
		t.Parallel()
		g := gateway(t, balancerWith(t, config, testenv.Nobody, testenv.Nobody), atMostOncePolicy)
		for range 3 {
			wantAnswer(t, pay(t, g), unavailable)
		}
	})
	t.Run("but not if the last one crashed", func(t *testing.T) {
		t.Parallel()
		crashing := booking(t, func(http.ResponseWriter, int32) { panic(http.ErrAbortHandler) })
		g := gateway(t, balancerWith(t, config, testenv.Nobody, crashing), atMostOncePolicy)
		wantAnswer(t, pay(t, g), unavailable)
		wantAnswer(t, pay(t, g), unknown)
	})
}
