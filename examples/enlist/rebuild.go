package enlist

import (
	"encoding/json"
	"net/http"

	"github.com/idem-go/idem/transports/idemhttp"
)

// rebuildLostResponse returns a middleware option that replaces 409 response_omitted with the
// handler's usual response.
//
// respond looks up the request's payment, by its authenticated customer and an ID that the client
// chose, and writes that response. If it can't find the payment, it must write nothing and return
// false.
func rebuildLostResponse(respond func(http.ResponseWriter, *http.Request) bool) idemhttp.Option {
	return idemhttp.WithProblemWriter(func(w http.ResponseWriter, r *http.Request, p idemhttp.Problem) {
		if p.Code == "response_omitted" && respond(w, r) {
			return
		}
		w.Header().Set("Content-Type", "application/problem+json")
		w.WriteHeader(p.Status)
		_ = json.NewEncoder(w).Encode(p) //nolint:errchkjson // a client that disconnected can retry
	})
}
