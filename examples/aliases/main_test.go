package main

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// A second insert would fail, because the order's ID is its table's primary key.
func TestOnlyTheAliasInMemoryRunsAgainAfterARestart(t *testing.T) {
	t.Setenv("DATABASE_URL", "sqlite:"+filepath.Join(t.TempDir(), "orders.db"))
	t.Setenv("REDIS_URL", testenv.Backend(t, testenv.Redis)+"#"+testenv.UniqueName()+":")

	for _, want := range []string{"sent an email for order-7\nmade a preview of order-7\n", "made a preview of order-7\n"} {
		var out strings.Builder
		testenv.Must(t, run(t.Context(), &out))
		if out.String() != want {
			t.Errorf("got %q, want %q", out.String(), want)
		}
	}
}
