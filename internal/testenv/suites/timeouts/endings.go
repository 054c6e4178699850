package timeouts

import (
	"cmp"
	"context"
	"errors"
	"net/http"

	"github.com/idem-go/idem"
)

// ErrDeclined is a permanent error that only the application's error handler knows. That handler
// must respond to it with 402.
var ErrDeclined = errors.New("card declined")

// Ending is one way in which a handler can finish.
type Ending struct {
	Name string

	Status      int    // the status that the handler sets, or 0
	Body        string // the body that it writes
	WritesEarly bool   // it writes them before the timeout, and returns after it

	Err         error // the error that it returns
	ErrorStatus int   // or the status of the router's own error that it returns
	WrapsError  bool  // it wraps the router's error
	Panics      bool
}

var (
	endsWith201     = Ending{Name: "201", Status: http.StatusCreated, Body: "paid"}
	endsWithNothing = Ending{Name: "nothing"}
	endsWith503     = Ending{Name: "503", Status: http.StatusServiceUnavailable, Body: "the provider is down"}
	endsWithDecline = Ending{Name: "permanent error", Err: idem.Permanent(ErrDeclined)}
)

var endings = []Ending{
	endsWith201,
	{Name: "200", Status: http.StatusOK, Body: "paid"},
	{Name: "204", Status: http.StatusNoContent},
	{Name: "no status", Body: "paid"},
	endsWithNothing,
	{Name: "early 201", Status: http.StatusCreated, Body: "paid", WritesEarly: true},

	{Name: "402", Status: http.StatusPaymentRequired, Body: "declined"},
	{Name: "402 without a body", Status: http.StatusPaymentRequired},
	{Name: "early 402", Status: http.StatusPaymentRequired, Body: "declined", WritesEarly: true},
	{Name: "408", Status: http.StatusRequestTimeout, Body: "the provider is slow"},
	{Name: "500", Status: http.StatusInternalServerError, Body: "bug"},
	endsWith503,
	{Name: "503 without a body", Status: http.StatusServiceUnavailable},
	{Name: "504", Status: http.StatusGatewayTimeout, Body: "the provider is slow"},

	endsWithDecline,
	{Name: "unknown error", Err: errors.New("bug")},
	{Name: "deadline error", Err: context.DeadlineExceeded},
	{Name: "router's 402", ErrorStatus: http.StatusPaymentRequired},
	{Name: "router's 402, wrapped", ErrorStatus: http.StatusPaymentRequired, WrapsError: true},
	{Name: "router's 408", ErrorStatus: http.StatusRequestTimeout},
	{Name: "router's 503", ErrorStatus: http.StatusServiceUnavailable},
	{Name: "panic", Panics: true},
}

// ReturnsError reports whether the handler returns an error, which handlers on some routers can't.
func (e Ending) ReturnsError() bool { return e.Err != nil || e.ErrorStatus != 0 }

// SendsNothing reports whether the handler returns without a response or an error.
func (e Ending) SendsNothing() bool {
	return e.Status == 0 && e.Body == "" && !e.ReturnsError() && !e.Panics
}

func (e Ending) succeeds() bool {
	return e.Status < http.StatusBadRequest && !e.ReturnsError() && !e.Panics
}

func (e Ending) sentStatus() int { return cmp.Or(e.Status, http.StatusOK) }
