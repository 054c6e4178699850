package tests_test

import (
	"context"
	"net/http"
	"slices"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
	"github.com/idem-go/idem/transports/idemhttp"
)

func TestRetryAfterOfAFailedRequestGrowsWithItsRuns(t *testing.T) {
	t.Parallel()
	for g, want := range map[idem.Guarantee][]string{
		idem.AtLeastOnce: {"1", "2", "4", "8", "16", "32", "64", "64"},
		idem.ExactlyOnce: {"1", "1", "1"}, // a run that is rolled back cannot be counted
	} {
		v := rules.Setup{Open: opener(testenv.SQLite), Guarantee: g}.Serve(t)
		v.Handler = idemhttp.HandlerFunc(func(http.ResponseWriter, *http.Request) error { return context.DeadlineExceeded }).ServeHTTP
		var got []string
		for range want {
			got = append(got, v.Send(rules.Request{Key: "k"}).Header.Get("Retry-After"))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%v: got %q, want %q", g, got, want)
		}
	}
}
