package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestOnlyASuccessfulSearchReportsThatAPaymentIsMissing(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, status := range []string{"paid", "declined", "none", "processing"} {
			if r.URL.Query().Get("key") == status {
				fmt.Fprintf(w, `{"status": %q}`, status)
				return
			}
		}
		http.NotFound(w, r)
	}))
	defer server.Close()

	type result struct{ found, failed, declined bool }
	for key, want := range map[string]result{
		"paid":        {found: true},
		"declined":    {failed: true, declined: true},
		"none":        {},
		"processing":  {failed: true},
		"wrong route": {failed: true},
	} {
		found, err := provider{server.URL}.find(t.Context(), key)
		if got := (result{found, err != nil, errors.Is(err, errDeclined)}); got != want {
			t.Errorf("%s: got %+v, want %+v", key, got, want)
		}
	}
}
