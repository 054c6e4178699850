package routers_test

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemhttp"
)

// atMostOnce returns middleware, and a function that checks how many of its outcomes are unknown.
func atMostOnce(t *testing.T) (protect rules.Middleware, wantListed func(int)) {
	t.Helper()
	quiet := slog.New(slog.DiscardHandler)
	op := stores.Operation(t, "payments", stores.Memory(t), idem.AtMostOnce, idem.WithLogger(quiet))
	protect, err := idemhttp.New(op, idemhttp.WithoutPrincipal(), idemhttp.WithLogger(quiet))
	testenv.Must(t, err)
	return protect, func(want int) {
		t.Helper()
		got := 0
		for _, err := range op.Unknown(t.Context()) {
			testenv.Must(t, err)
			got++
		}
		if got != want {
			t.Errorf("got %d unknown outcomes, want %d", got, want)
		}
	}
}

func TestServerErrorAfterAPaymentIsListedAndReplayedUnderEveryRouter(t *testing.T) {
	t.Parallel()
	for name, build := range routers {
		for _, status := range []int{500, 502, 503, 504, 524} {
			t.Run(fmt.Sprint(name, "/", status), func(t *testing.T) {
				t.Parallel()
				protect, wantListed := atMostOnce(t)
				payments := 0
				app := build(protect, http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					payments++
					http.Error(w, "sorry", status)
				}))
				for range 2 {
					if w := post(app); w.Code != status || w.Body.String() != "sorry\n" || payments != 1 {
						t.Errorf("got %d %q after %d payments, want the handler's response after 1", w.Code, w.Body, payments)
					}
				}
				wantListed(1)
			})
		}
	}
}

func TestMarkedRefusalIsPaidOnRetryAndNotListedUnderEveryRouter(t *testing.T) {
	t.Parallel()
	for name, build := range routers {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			protect, wantListed := atMostOnce(t)
			status := http.StatusServiceUnavailable
			app := build(protect, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if attempt, _ := idem.FromContext(r.Context()); status == http.StatusServiceUnavailable {
					testenv.Must(t, attempt.NoEffect())
				}
				w.WriteHeader(status)
			}))
			for _, status = range []int{http.StatusServiceUnavailable, http.StatusCreated} {
				if got := post(app).Code; got != status {
					t.Errorf("got %d, want %d", got, status)
				}
				wantListed(0)
			}
		})
	}
}

func TestErrorThatARouterRendersAsAServerErrorIsListedUnlessItIsPermanent(t *testing.T) {
	t.Parallel()
	eachAdapter(t, func(t *testing.T, name string) {
		t.Helper()
		for failure, listed := range map[error]int{
			errors.New("the bank timed out"): 1, statusError(http.StatusServiceUnavailable): 1, idem.Permanent(errors.New("declined")): 0,
		} {
			protect, wantListed := atMostOnce(t)
			runs := 0
			app := adapters[name](protect, func(http.ResponseWriter, *http.Request) error { runs++; return failure })
			if first, _ := post(app), post(app); first.Code != statusFor(failure) || runs != 1 {
				t.Errorf("%v: got %d and %d runs, want %d and 1", failure, first.Code, runs, statusFor(failure))
			}
			wantListed(listed)
		}
	})
}
