package idemhttp_test

import (
	"fmt"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
)

// TestRules checks the rules in memory, and internal/tests repeats them on each database.
func TestRules(t *testing.T) {
	t.Parallel()
	for _, g := range []idem.Guarantee{idem.AtLeastOnce, idem.AtMostOnce} {
		for _, http2 := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s/%v/http2=%v", stores.InMemory, g, http2), func(t *testing.T) {
				t.Parallel()
				rules.Setup{Open: memory, Guarantee: g, HTTP2: http2}.Run(t)
			})
		}
	}
}
