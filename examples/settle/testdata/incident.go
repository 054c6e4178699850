// This program is compiled with an adapted copy of settle.go. Its argument selects a service, for which it times out a payout
// that's paid, one that's declined, and one that never arrives. It then settles them, and prints what their retries receive.
package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"time"

	"github.com/idem-go/idem"
	idemmemory "github.com/idem-go/idem/drivers/memory"
	"github.com/idem-go/idem/transports/idemhttp"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var (
	errRefused = errors.New("refused")
	keyOptions []idem.KeyOption
	payStep    string

	isDown   = true
	received []Payment
)

// send calls the provider. The key says what happens during the outage.
func send(reference, key string) (string, error) {
	p := Payment{Reference: reference, ID: "py_" + key, Status: statusPaid}
	if key == "declined" {
		p.Status = statusDeclined
	}
	if key != "lost" || !isDown {
		received = append(received, p)
	}
	if isDown {
		return "", context.DeadlineExceeded
	}
	return p.ID, nil
}

func stepKey(ctx context.Context) string {
	run, _ := idem.FromContext(ctx)
	return run.StepKey("payout")
}

func describe(id string, err error) string {
	switch {
	case errors.Is(err, idem.ErrOutcomeUnknown):
		return "unknown"
	case errors.Is(err, errRefused):
		return "refused"
	case err != nil:
		return err.Error()
	}
	return id
}

// newService returns a function that requests a payout and describes the result.
func newService(kind string, payouts *idem.Operation) func(key string) string {
	if kind == "http" {
		protect := must(idemhttp.New(payouts, idemhttp.WithoutPrincipal()))
		handler := protect(idemhttp.HandlerFunc(func(w http.ResponseWriter, r *http.Request) error {
			id, err := send(stepKey(r.Context()), r.Header.Get("Idempotency-Key"))
			if err == nil {
				_, err = io.WriteString(w, id)
			}
			return err
		}))
		return func(key string) string {
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/accounts/"+key+"/payouts", nil)
			r.Header.Set("Idempotency-Key", key)
			handler.ServeHTTP(w, r)
			if w.Code == http.StatusConflict {
				return "unknown"
			}
			return w.Body.String()
		}
	}

	outer := payouts
	if kind == "saga" {
		outer = must(idem.New("sagas", payouts.Driver(), idem.AtLeastOnce, idem.ReplayableSentinel("refused", errRefused)))
	}
	payOut := must(idem.Wrap(outer, "pay out", idem.KeyOf(strings.Clone), func(ctx context.Context, key string) (string, error) {
		return idem.Step(ctx, "pay", func(ctx context.Context) (string, error) {
			reference := stepKey(ctx)
			if kind == "step" {
				return send(reference, key)
			}
			return idem.Execute(ctx, reference, func(context.Context) (string, error) { return send(reference, key) }, idem.On(payouts))
		})
	}))
	return func(key string) string { return describe(payOut(context.Background(), key)) }
}

func main() {
	log.SetOutput(io.Discard)
	payouts := must(idem.New("payouts", must(idemmemory.New()), idem.AtMostOnce, idem.ReplayableSentinel("refused", errRefused)))
	request := newService(os.Args[1], payouts)
	keys := []string{"declined", "paid", "lost"}
	for _, key := range keys {
		request(key)
	}

	time.Sleep(time.Millisecond) // the export ends after the last run
	isDown = false
	settler := Settler{
		Payouts: payouts, Step: payStep, KeyOptions: keyOptions, Apply: true,
		CreatedAt: func(_ context.Context, u idem.UnknownOutcome) (time.Time, error) { return u.ClaimedAt, nil },
		UpdateRow: func(context.Context, idem.UnknownOutcome, Payment) error { return nil },
	}
	_, err := settler.Settle(context.Background(), Export{From: time.Now().Add(-time.Hour), Until: time.Now(), Payments: received})
	fmt.Println("error:", err)

	for _, key := range keys {
		fmt.Print(request(key), " ")
	}
	fmt.Println("after", len(received), "requests")
}

// responseTo returns what the HTTP handler would have sent.
func responseTo(p Payment) idemhttp.Response {
	if p.Status == statusDeclined {
		return idemhttp.Response{Status: http.StatusPaymentRequired, Body: []byte("refused")}
	}
	return idemhttp.Response{Status: http.StatusOK, Body: []byte(p.ID)}
}
