package main

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/transports/idemhttp"
)

const signup = `{"email":"ann@example.com","password":"correct horse"}`

// ofRequests has the requests for which releases after 0acea4b2 store a new kind of fingerprint, or
// more headers. After the first call, each scenario also reuses the key for another request.
var ofRequests = map[string]scenario{
	"password":           subscribing("", signup, strings.Replace(signup, "correct", "wrong", 1)),
	"compressed request": subscribing("gzip", gzipped(jsonBody), gzipped(`{"responseSize": 900}`)),
	"own header":         subscribing("", jsonBody, `{"responseSize": 900}`),
}

func gzipped(text string) string {
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	value(io.WriteString(w, text))
	check(w.Close())
	return compressed.String()
}

func subscribing(encoding, body, otherBody string) scenario {
	return func(ctx context.Context, p *play) string {
		byCustomer := idemhttp.WithPrincipal(func(*http.Request) (string, error) { return "ann", nil })
		handler := value(idemhttp.New(p.operation(idem.AtMostOnce), byCustomer))(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("X-Subscription-Id", "sub-1")
			p.ServeHTTP(w, r)
		}))
		send := func(body string) *httptest.ResponseRecorder {
			r := httptest.NewRequestWithContext(ctx, http.MethodPost, "/subscriptions", strings.NewReader(body))
			r.Header.Set("Content-Type", jsonType)
			r.Header.Set("Idempotency-Key", p.key)
			if encoding != "" {
				r.Header.Set("Content-Encoding", encoding)
			}
			w := httptest.NewRecorder()
			handler.ServeHTTP(w, r)
			return w
		}

		w := send(body)
		answer := fmt.Sprintf("%d %q %s", w.Code, w.Header().Get("X-Subscription-Id"), w.Body)
		if p.first {
			return answer
		}
		return fmt.Sprintf("%s; another request: %d", answer, send(otherBody).Code)
	}
}
