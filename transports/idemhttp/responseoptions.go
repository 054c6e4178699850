package idemhttp

import (
	"fmt"
	"net/http"
	"net/textproto"
)

// The options in this file are about responses: what is stored, what is replayed, and how failures
// look.

// WithMaxResponse sets the largest response body that is stored, in bytes. If a body is longer, the
// first client still gets all of it, but a duplicate gets only the status and the headers. If you
// raise this limit, also raise idem.WithMaxResultSize. Default: [DefaultMaxResponse].
func WithMaxResponse(n int) Option {
	return optionFunc(func(c *config) error {
		if n < 1 {
			return fmt.Errorf("WithMaxResponse(%d): give a number of bytes above 0", n)
		}
		c.maxResponse = n
		return nil
	})
}

// WithStoredHeaders adds headers to those that are stored with a response. Cookies, credentials,
// hop-by-hop headers and Date are rejected. Default: the headers that describe the body, and
// Location, ETag, Last-Modified, Cache-Control, Vary, Link, Retry-After and X-Content-Type-Options.
func WithStoredHeaders(names ...string) Option {
	return optionFunc(func(c *config) error {
		for _, name := range names {
			name = textproto.CanonicalMIMEHeaderKey(name)
			if isNeverStored(name) {
				return fmt.Errorf("WithStoredHeaders: %s is never stored: it belongs to one exchange or one caller", name)
			}
			c.storedHeaders = append(c.storedHeaders, name)
		}
		return nil
	})
}

// WithAllHeaders stores all headers that the handler sets, except those that [WithStoredHeaders]
// rejects.
func WithAllHeaders() Option {
	return optionFunc(func(c *config) error { c.storeAllHeaders = true; return nil })
}

// WithBeforeReplay sets a function that adapts a copy of the stored response to the request that
// gets it, for example to its Origin or Accept-Encoding. Default: responses are replayed as stored.
func WithBeforeReplay(f func(*Response, *http.Request)) Option {
	return optionFunc(func(c *config) error {
		if f == nil {
			return nilArgumentError("WithBeforeReplay")
		}
		c.beforeReplay = f
		return nil
	})
}

// WithFinal sets which statuses are final, for AtLeastOnce operations. A response with a final
// status is stored and replayed. After any other status, the failure policy of the operation
// decides; by default it releases the key. Default: all statuses are final, except 401, 408, 425, 429
// and 5xx. A response with a status of 400 or above and a Retry-After header is never final.
func WithFinal(f func(status int) bool) Option {
	return optionFunc(func(c *config) error {
		if f == nil {
			return nilArgumentError("WithFinal")
		}
		c.isFinalStatus = f
		return nil
	})
}

// WithRollback sets which statuses roll back an ExactlyOnce transaction. After any other status,
// the transaction is committed and the response is stored. An error from a [HandlerFunc] always
// rolls the transaction back. Default: 400 and above.
func WithRollback(f func(status int) bool) Option {
	return optionFunc(func(c *config) error {
		if f == nil {
			return nilArgumentError("WithRollback")
		}
		c.isRollbackStatus = f
		return nil
	})
}

// WithAuthorize sets a function that is called before a stored response is sent. If it returns an
// error, the client gets 403. Default: none.
func WithAuthorize(f func(*http.Request) error) Option {
	return optionFunc(func(c *config) error {
		if f == nil {
			return nilArgumentError("WithAuthorize")
		}
		c.authorize = f
		return nil
	})
}

// WithRedact sets a function that changes a response before it is stored. The first client gets the
// unchanged response. Default: responses are stored unchanged.
func WithRedact(f func(*Response)) Option {
	return optionFunc(func(c *config) error {
		if f == nil {
			return nilArgumentError("WithRedact")
		}
		c.redact = f
		return nil
	})
}

// WithFailureRenderer sets a function that writes the response for a permanent failure of a
// [HandlerFunc]. Default: a problem document with status 500.
func WithFailureRenderer(f FailureRenderer) Option {
	return optionFunc(func(c *config) error {
		if f == nil {
			return nilArgumentError("WithFailureRenderer")
		}
		c.renderer = f
		return nil
	})
}

// WithProblemWriter sets a function that writes each [Problem] in your application's own error
// format. The function must set Content-Type, and write p.Status and a body. Retry-After and other
// headers are already set. Default: application/problem+json.
func WithProblemWriter(f func(w http.ResponseWriter, r *http.Request, p Problem)) Option {
	return optionFunc(func(c *config) error {
		if f == nil {
			return nilArgumentError("WithProblemWriter")
		}
		c.writeProblem = f
		return nil
	})
}

// WithDescribedBy sets the address of a documentation page. The middleware sends it as a link with
// every problem document (Link: rel="describedby"). Default: no link.
func WithDescribedBy(url string) Option {
	return optionFunc(func(c *config) error { c.problemDocsURL = url; return nil })
}
