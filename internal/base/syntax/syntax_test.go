package syntax_test

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/base/syntax"
)

func TestDurationsHaveDaysAndWeeks(t *testing.T) {
	t.Parallel()
	for text, hours := range map[string]float64{"7d": 168, "1.5d": 36, "1w1d1h": 193, "60m": 1, "0": 0, " 7 D ": 168, "1H 30M": 1.5} {
		if got, err := syntax.Duration(text); got.Hours() != hours || err != nil {
			t.Errorf("%q: got %v, %v; want %v hours", text, got, err, hours)
		}
	}
	for _, text := range []string{"", "7", "d", "1.2.3d", "7days", "6M", "1 2h", "999999d"} {
		if got, err := syntax.Duration(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func TestPathsOfOtherRoutersGetTheRightSpelling(t *testing.T) {
	t.Parallel()
	for path, want := range map[string]string{
		"/a/:key/b": "/a/{key}/b", "/a/<int:key>": "/a/{key}", "/a/[key]": "/a/{key}", "/a/{key:[0-9]+}": "/a/{key}",
		"/a/*": "/a/{name}", "/a?b=1": "without a query", `/a/\d+`: "regular expression",
	} {
		if err := syntax.CheckPath(path); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want an error with %q", path, err, want)
		}
	}
	for _, path := range []string{"/", "/a/{key}", "/a/{rest...}", "/a/{$}", "/v1/orders:cancel", "/$batch", "/%3Aid"} {
		if err := syntax.CheckPath(path); err != nil {
			t.Errorf("%s: got %v, want no error", path, err)
		}
	}
}
