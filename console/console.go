// Package console provides a web interface where operators can see which keys are running, stuck,
// or unknown, and resolve unknown outcomes. It works with the records of every program that uses
// the store, and can add about 3 MB to your binary, partly because html/template keeps unused
// methods.
//
// It has no authentication of its own, so mount it behind your login, at any path that ends with a
// slash:
//
//	pages, err := console.New(store)
//	mux.Handle("/idem/", login(pages))
//
// The console is read-only unless you pass [WithActions], and hides results unless you pass
// [WithResults].
//
// The overview links to each handler's oldest job, where you can retry that job or all of the
// handler's waiting jobs, and to its dead letters, which you can retry together. On a large store, it
// reads only some of the records and marks its counts as partial. Unknown outcomes are still counted
// in full on SQL, MongoDB, and DynamoDB, and so are dead letters on SQL, unless that takes more than
// ten seconds.
//
// If a record changes while you have its form open, submitting or canceling the form has no effect,
// and the page tells you what changed.
//
// # Security
//
// The console rejects cross-origin requests that would change a record, and renders keys and
// results only as text. Its pages load no external resources and can't be embedded in a frame.
package console

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/driverkit/level"
)

// An Option changes what a console shows and allows.
type Option func(*handler) error

// WithActions lets users resolve keys that have no outcome, settle the step at which a call
// stopped, correct outcomes, rerun idem.Later jobs, and delete records.
//
// The function you pass decides who may make changes. Have it return the user's name for the audit
// log, or an error to deny access, in which case the user sees the message and can still view
// records. It's called, possibly concurrently, for each request that shows or changes a single
// record, or a handler's dead letters.
func WithActions(who func(*http.Request) (string, error)) Option {
	return func(h *handler) error {
		if who == nil {
			return errors.New("console: the function passed to WithActions must not be nil")
		}
		h.authorize = who
		return nil
	}
}

// WithResults shows stored results and failures, as well as the input and last error of jobs and
// resumable calls. Be aware that these can contain personal data.
func WithResults() Option {
	return func(h *handler) error {
		h.showResults = true
		return nil
	}
}

// WithLogger sets the logger for the audit log and for store errors. Every change that an
// authorized user confirms is logged as one entry with the user's name and reason, even if the
// change fails. The default is [slog.Default].
func WithLogger(l *slog.Logger) Option {
	return func(h *handler) error {
		if l == nil {
			return errors.New("console: the logger must not be nil")
		}
		h.logger = l
		return nil
	}
}

// New returns a handler that shows the records in d, or an error if an option is invalid or the
// driver can't inspect, list, and correct records. Put the handler behind a login, because it doesn't
// authenticate users and checks permissions only for changes.
func New(d driver.Driver, opts ...Option) (http.Handler, error) {
	if d == nil {
		return nil, errors.New("console: the driver must not be nil")
	}
	store := level.Of(d)
	if err := store.Require(level.Inspector | level.Lister | level.Resolver | level.Correct); err != nil {
		return nil, fmt.Errorf("console: %w", err)
	}
	h := &handler{logger: slog.Default()}
	for _, option := range opts {
		if option == nil {
			return nil, errors.New("console: an option must not be nil")
		}
		if err := option(h); err != nil {
			return nil, err
		}
	}
	h.store = admin.New(store, admin.LogTo(h.logger))
	return http.NewCrossOriginProtection().Handler(h), nil
}
