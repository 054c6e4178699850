package comparison_test

import (
	"slices"
	"strings"

	"github.com/idem-go/idem"
)

// limit is a difference that idem cannot mend.
type limit struct {
	phrase   string // from its description in the comments of idemhttp or of an adapter
	explains func(difference) bool
}

// limits are tried in this order.
var limits = []limit{
	{"Duplicates receive only the stored headers", func(d difference) bool {
		isField := strings.HasPrefix(d.aspect, "header ") || strings.HasPrefix(d.aspect, "cookie ")
		stored := is(d.aspect, "header Content-Type", "header Location", "header Link", "header Vary", "header Etag")
		return d.duplicate && isField && !stored && d.got == "" && (d.inside || is(d.handler, "headers", "trailer", "session"))
	}},
	{"A deadline set before the middleware", func(d difference) bool {
		return d.handler == "context" && d.aspect == "body" && !d.duplicate && !d.inside &&
			strings.Contains(strings.ToLower(d.middleware), "timeout") && d.guarantee != idem.ExactlyOnce
	}},
	{"If a handler panics", func(d difference) bool {
		if d.router == "echo 4" && d.middleware == "Timeout" && d.handler == "stream" { // its Flush panics
			return true
		}
		heldBack := d.handler == "panic after writing" && !strings.HasPrefix(d.router, "Fiber")
		rolledBack := strings.HasPrefix(d.handler, "panic") && d.guarantee == idem.ExactlyOnce && d.inside && d.got == ""
		return !d.duplicate && (heldBack || rolledBack)
	}},
	{"an ExactlyOnce handler writes a successful response and then returns an error", func(d difference) bool {
		writesErrors := d.router == "gin" && d.middleware == "ErrorLogger" && d.inside && strings.HasSuffix(d.handler, "error")
		return !d.duplicate && d.guarantee == idem.ExactlyOnce && (d.handler == "error after writing" || writesErrors) &&
			!strings.HasPrefix(d.router, "Fiber")
	}},
	{"When idem can't store an error", func(d difference) bool {
		recovered := strings.HasPrefix(d.handler, "panic") && strings.EqualFold(d.middleware, "recover") && d.inside
		unnamed := is(d.handler, "unnamed error", "unknown error", "error of binding") || recovered
		hidden := d.duplicate && d.aspect == "error" && (strings.HasPrefix(d.router, "Fiber") || d.middleware == "Timeout")
		return d.router != "gin" && unnamed && d.guarantee != idem.ExactlyOnce && (d.aspect == "renderings" || hidden)
	}},
	{"writes no response and its error is neither registered", func(d difference) bool {
		return d.router == "gin" && d.handler == "unnamed error" && d.duplicate &&
			(d.aspect == "runs" && d.guarantee == idem.AtLeastOnce || d.aspect == "status" && d.guarantee == idem.AtMostOnce)
	}},
	{"calls c.Error without setting a status", func(d difference) bool {
		return d.router == "gin" && !d.duplicate && strings.HasSuffix(d.handler, "error") && is(d.aspect, "state", "status") &&
			strings.Contains(d.got, "500") && strings.Contains(d.want, "200")
	}},
	{"which can change an error's status or body", func(d difference) bool {
		if d.router == "echo 4" {
			return d.middleware == "Timeout" && d.inside && !d.duplicate && is(d.handler, "error after writing", "silence")
		}
		keepsStatus := strings.HasSuffix(d.handler, "named error") && d.aspect == "status" && d.got == "500"
		swallows := d.inside && strings.Contains(d.handler, "error")
		return d.router == "gin" && d.middleware == "timeout" && (keepsStatus || swallows || d.handler == "stream")
	}},
	{"gzip middleware sends the current status", func(d difference) bool {
		setsNoStatus := is(d.handler, "panic", "named error", "wrapped named error", "unnamed error", "unknown error", "transient error")
		return d.router == "gin" && d.middleware == "compression" && setsNoStatus && (!d.duplicate || d.handler == "panic" && !d.inside)
	}},
	{"including streams, are sent only once they're complete", func(d difference) bool {
		// Fiber's etag middleware skips a stream, but finds a complete body.
		return d.router == "Fiber 3" && d.middleware == "etag" && !d.inside && d.handler == "stream" && d.aspect == "header Etag" && d.want == ""
	}},
	{"if the middleware wraps an entire router", func(d difference) bool {
		return d.router == "net/http" && d.handler == unrouted && d.inside && d.aspect == "replayed"
	}},
}

func is(s string, oneOf ...string) bool { return slices.Contains(oneOf, s) }
