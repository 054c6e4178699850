package nginx_test

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/testenv"
	idemclient "github.com/idem-go/idem/transports/idemhttp/client"
)

// everyRoute runs a test with a configuration of the gateway for each kind of route.
func everyRoute(t *testing.T, test func(t *testing.T, config string, atMostOnce bool)) {
	t.Helper()
	for name, route := range map[string]struct{ guarantee, more string }{
		"at-least-once":                   {"at-least-once", ""},
		"at-most-once":                    {"at-most-once", ""},
		"at-least-once, its own noEffect": {"at-least-once", ", noEffect: [400]"},
		"at-most-once, its own noEffect":  {"at-most-once", ", noEffect: [400]"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			config := fmt.Sprintf("routes: [{match: POST /payments, principal: none, guarantee: %s%s}]", route.guarantee, route.more)
			test(t, config, route.guarantee == "at-most-once")
		})
	}
}

// booking runs a service that books each payment, and then calls end with the number of the
// booking.
func booking(t *testing.T, end func(w http.ResponseWriter, number int32)) string {
	t.Helper()
	var bookings atomic.Int32
	return service(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		end(w, bookings.Add(1))
	})
}

func confirm(w http.ResponseWriter, number int32) { fmt.Fprint(w, "booking ", number) }

var (
	unavailable = answer{status: http.StatusBadGateway, body: "upstream_unavailable"}
	unknown     = answer{status: http.StatusConflict, body: "outcome_unknown"}
)

func TestRequestCanBeRetriedWhileTheServiceIsDown(t *testing.T) {
	t.Parallel()
	everyRoute(t, func(t *testing.T, config string, _ bool) {
		t.Helper()
		g := gateway(t, balancer(t, testenv.Nobody, testenv.Nobody), config)
		for range 4 { // nginx tries each instance, and then knows that none is left
			wantAnswer(t, pay(t, g), unavailable)
		}
	})
}

func TestClientOfIdemRetriesUntilItReachesAnInstance(t *testing.T) {
	t.Parallel()
	everyRoute(t, func(t *testing.T, config string, _ bool) {
		t.Helper()
		g := gateway(t, balancer(t, testenv.Nobody, booking(t, confirm)), config) // nginx begins with the first instance
		retrying, err := idemclient.NewTransport(client.Transport, idemclient.WithBackOff(time.Millisecond, time.Millisecond))
		testenv.Must(t, err)
		got := post(t, &http.Client{Transport: retrying}, "http://"+g+"/payments", `{"amount":500}`)
		wantAnswer(t, got, answer{status: http.StatusOK, body: "booking 1"})
	})
}

func TestGuaranteeDecidesAboutARequestWhoseServiceDies(t *testing.T) {
	t.Parallel()
	everyRoute(t, func(t *testing.T, config string, atMostOnce bool) {
		t.Helper()
		instance := booking(t, func(w http.ResponseWriter, number int32) {
			if number == 1 {
				panic(http.ErrAbortHandler)
			}
			confirm(w, number)
		})
		g := gateway(t, balancer(t, instance, instance), config)
		wantAnswer(t, pay(t, g), unavailable)

		want := answer{status: http.StatusOK, body: "booking 2"}
		if atMostOnce {
			want = unknown
		}
		wantAnswer(t, pay(t, g), want)
	})
}

func TestFailureThatTheServiceAnswersNeverRunsAgainUnderAtMostOnce(t *testing.T) {
	t.Parallel()
	for status, wantRetry := range map[int]answer{
		http.StatusBadGateway:         unknown,
		http.StatusServiceUnavailable: {status: http.StatusServiceUnavailable, replayed: true, body: "booking 1"},
		http.StatusGatewayTimeout:     unknown,
	} {
		instance := booking(t, func(w http.ResponseWriter, number int32) {
			w.Header().Set("Idempotency-Unreached", "true") // it passes on what another balancer has answered
			w.WriteHeader(status)
			confirm(w, number)
		})
		g := gateway(t, balancer(t, instance, instance), "policy: {principal: none, guarantee: at-most-once}")
		wantAnswer(t, pay(t, g), answer{status: status, body: "booking 1"})
		wantAnswer(t, pay(t, g), wantRetry)
	}
}

func TestServicesMarkPassesTheBalancerUnlessItIsAnotherBalancers(t *testing.T) {
	t.Parallel()
	for status, wantRetry := range map[int]answer{
		http.StatusServiceUnavailable: {status: http.StatusServiceUnavailable, body: "request 2"},
		http.StatusBadGateway:         unknown,
	} {
		var requests atomic.Int32
		instance := service(t, func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Idempotency-Unreached", r.Header.Get("Idempotency-Fence"))
			http.Error(w, fmt.Sprint("request ", requests.Add(1)), status)
		})
		g := gateway(t, balancer(t, instance, instance), "policy: {principal: none, guarantee: at-most-once}")
		wantAnswer(t, pay(t, g), answer{status: status, body: "request 1"})
		wantAnswer(t, pay(t, g), wantRetry)
	}
}

func TestPaymentThatMaintenanceRefusedRunsAfterwards(t *testing.T) {
	t.Parallel()
	instance, flag := booking(t, confirm), filepath.Join(t.TempDir(), "maintenance")
	config := strings.ReplaceAll(fromExample(t, ofBalancer), "/etc/nginx/maintenance", flag)
	g := gateway(t, balancerWith(t, config, instance, instance), "policy: {principal: none, guarantee: at-most-once}")

	testenv.Must(t, os.WriteFile(flag, nil, 0o600))
	wantAnswer(t, pay(t, g), answer{status: http.StatusServiceUnavailable})
	testenv.Must(t, os.Remove(flag))
	wantAnswer(t, pay(t, g), answer{status: http.StatusOK, body: "booking 1"})
}
