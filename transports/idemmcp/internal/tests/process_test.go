package tests_test

import (
	"fmt"
	"testing"

	"github.com/idem-go/idem"
)

// transports contains the transports of the official SDK. Each test runs its server in a separate
// process.
var transports = []string{"stdio", "http"}

func TestDuplicateGetsTheFirstAnswer(t *testing.T) {
	t.Parallel()
	for _, transport := range transports {
		for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce, idem.ExactlyOnce} {
			t.Run(fmt.Sprintf("%s/%v", transport, g), func(t *testing.T) {
				t.Parallel()
				dsn, effects := newDatabase(t)
				client := (&paymentServer{Transport: transport, Database: dsn, Guarantee: g}).start(t)
				first := call(t, client, "pay", `{"amount":5,"idempotency_key":"k-1"}`)
				first.want(t, false, `{"amount":5,"id":"receipt for k-1"}`)
				if duplicate := call(t, client, "pay", `{"idempotency_key":"k-1","amount":5}`); duplicate != first {
					t.Errorf("the duplicate got %v, the first call %v", duplicate, first)
				}
				call(t, client, "pay", `{"amount":5,"idempotency_key":"k-2"}`).want(t, false, "receipt for k-2")
				if keys := fmt.Sprint(effects()); keys != "[k-1 k-2]" {
					t.Errorf("the effects are %s, want one", keys)
				}
			})
		}
	}
}

func TestConcurrentDuplicateIsToldToCallAgain(t *testing.T) {
	t.Parallel()
	for _, transport := range transports {
		t.Run(transport, func(t *testing.T) {
			t.Parallel()
			dsn, effects := newDatabase(t)
			client := (&paymentServer{Transport: transport, Database: dsn, Guarantee: idem.AtLeastOnce, Waits: true}).start(t)
			const request = `{"amount":5,"idempotency_key":"k-1"}`
			first := make(chan toolAnswer, 1)
			go func() { first <- call(t, client, "pay", request) }()
			call(t, client, "started", `{}`)
			call(t, client, "pay", request).want(t, true, "still in progress", "call again in ", " seconds with the same idempotency_key")
			call(t, client, "finish", `{}`)
			answer := <-first
			answer.want(t, false, "receipt for k-1")
			if again := call(t, client, "pay", request); again != answer {
				t.Errorf("the duplicate got %v, the first call %v", again, answer)
			}
			if keys := fmt.Sprint(effects()); keys != "[k-1]" {
				t.Errorf("the effects are %s, want one", keys)
			}
		})
	}
}

// The server is killed after the effect of a payment and before its outcome is stored. A new server
// gets the retry.
func TestRetryAfterTheServerWasKilled(t *testing.T) {
	t.Parallel()
	for _, transport := range transports {
		for g, want := range map[idem.Guarantee]struct {
			effects  string
			isError  bool
			contains string
		}{
			idem.AtLeastOnce: {"[k-1 k-1]", false, "receipt for k-1"},
			idem.AtMostOnce:  {"[k-1]", true, "This request may have taken effect. It was interrupted, and its outcome is unknown. Call payment_status"},
			idem.ExactlyOnce: {"[k-1]", false, "receipt for k-1"},
		} {
			t.Run(fmt.Sprintf("%s/%v", transport, g), func(t *testing.T) {
				t.Parallel()
				dsn, effects := newDatabase(t)
				server := paymentServer{Transport: transport, Database: dsn, Guarantee: g, Dies: true}
				const request = `{"amount":5,"idempotency_key":"k-1"}`
				if res, err := tryCall(t, server.start(t), "pay", request); err == nil {
					t.Fatalf("the killed server has answered %v", res)
				}
				server.Dies = false
				client := server.start(t)
				for range 2 {
					call(t, client, "pay", request).want(t, want.isError, want.contains)
				}
				if keys := fmt.Sprint(effects()); keys != want.effects {
					t.Errorf("the effects are %s, want %s", keys, want.effects)
				}
			})
		}
	}
}
