package idemhttp_test

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"reflect"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestListedHeaderIsReplayedHoweverItIsSpelled(t *testing.T) {
	t.Parallel()
	for name, row := range map[string]struct {
		status                 int
		earlier, handler, want http.Header // earlier middleware sets its headers only for the first request
	}{
		"ETag":                     {status: 201, handler: http.Header{"ETag": {"v1"}}, want: http.Header{"Etag": {"v1"}}},
		"a polling interval":       {status: 202, handler: http.Header{"retry-after": {"5"}}, want: http.Header{"Retry-After": {"5"}}},
		"a final error's interval": {status: 402, handler: http.Header{"retry-after": {"5"}}, want: http.Header{}},
		"not on the list":          {status: 201, handler: http.Header{"set-cookie": {"a=b"}, "X-API-Key": {"c"}}, want: http.Header{}},
		"both spellings":           {status: 201, handler: http.Header{"ETag": {"v1"}, "Etag": {"v2"}}, want: http.Header{"Etag": {"v2"}}},
		"from earlier middleware":  {status: 201, earlier: http.Header{"location": {"/session/1"}}, want: http.Header{}},
	} {
		protect, err := idemhttp.New(stores.Operation(t, "orders", memory(t), idem.AtLeastOnce), idemhttp.WithoutPrincipal())
		testenv.Must(t, err)
		handler := protect(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			maps.Copy(w.Header(), row.handler)
			w.WriteHeader(row.status)
		}))
		post := func(earlier http.Header) http.Header {
			w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/orders", http.NoBody)
			r.Header.Set("Idempotency-Key", "order-of-the-day")
			maps.Copy(w.Header(), earlier)
			handler.ServeHTTP(w, r)
			return w.Header()
		}

		post(row.earlier)
		row.want.Set("Idempotency-Key", "order-of-the-day")
		row.want.Set("Idempotency-Replayed", "true")
		if got := post(nil); !reflect.DeepEqual(got, row.want) {
			t.Errorf("%s: the replay has %v, want %v", name, got, row.want)
		}
	}
}
