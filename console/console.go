// Package console is a web page for operators: it shows which keys of a store are running, are stuck or have an unknown
// outcome, and lets operators resolve unknown outcomes. It works with the records of every program that uses the store.
//
// Mount it behind your own login, at any path that ends with a slash:
//
//	pages, err := console.New(store)
//	mux.Handle("/idem/", login(pages))
//
// It cannot change anything without [WithActions], and shows no results without [WithResults].
//
// The overview reads only a part of a large store, and then marks its counts as partial. It links
// to the oldest job of each handler, whose page can retry that job or all waiting jobs of the
// handler. A form changes nothing if the record has changed since it was opened.
//
// # Security
//
// The console rejects cross-origin requests to change a record, and shows keys and results only as
// text. Its pages load nothing from elsewhere, and cannot be shown in a frame.
package console

import (
	"errors"
	"log/slog"
	"net/http"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/admin"
)

// An Option changes what a console shows and allows.
type Option func(*handler) error

// WithActions lets users record what happened to a key without an outcome, correct outcomes, run jobs of
// idem.Later again, and delete records.
//
// The given function is called for each request that shows a single record or changes one. It returns the name of the
// user, for the audit log, or an error if this user may not change records. The user sees the text of the error, and
// can still view records. The function may be called concurrently.
func WithActions(who func(*http.Request) (string, error)) Option {
	return func(h *handler) error {
		if who == nil {
			return errors.New("console: WithActions needs a function that returns the name of the user")
		}
		h.authorize = who
		return nil
	}
}

// WithResults shows the stored results and failures, and the input and the last error of a job of idem.Later. They
// can hold personal data.
func WithResults() Option {
	return func(h *handler) error {
		h.showResults = true
		return nil
	}
}

// WithLogger sets the logger for the audit log and for errors of the store. Each change that an authorized user
// confirms is logged as one entry, with the name of the user and the reason, even if the change fails. The default is
// [slog.Default].
func WithLogger(l *slog.Logger) Option {
	return func(h *handler) error {
		if l == nil {
			return errors.New("console: the logger must not be nil")
		}
		h.logger = l
		return nil
	}
}

// New returns a handler that shows the records of the store d. It returns an error if an option is invalid, or if the
// driver cannot list records. The handler does not authenticate users, and checks permission only for changes: put it
// behind a login.
func New(d driver.Driver, opts ...Option) (http.Handler, error) {
	if d == nil {
		return nil, errors.New("console: the driver must not be nil")
	}
	if _, ok := driver.As[driver.Lister](d); !ok {
		return nil, errors.New("console: the driver " + d.Capabilities().Name + " cannot list records")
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
	h.store = admin.New(d, admin.LogTo(h.logger))
	return http.NewCrossOriginProtection().Handler(h), nil
}
