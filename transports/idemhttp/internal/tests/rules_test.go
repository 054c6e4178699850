package tests_test

import (
	"fmt"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/allstores"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/rules"
)

// TestRules checks the rules with each database, guarantee, and version of HTTP.
func TestRules(t *testing.T) {
	t.Parallel()
	for _, st := range allstores.Usual {
		if st == stores.InMemory {
			continue // package idemhttp tests that store
		}
		for _, g := range allstores.Guarantees(st) {
			for _, http2 := range []bool{false, true} {
				if http2 && !testenv.All() {
					continue // the store makes no difference to the version of HTTP
				}
				t.Run(fmt.Sprintf("%s/%v/http2=%v", st, g, http2), func(t *testing.T) {
					t.Parallel()
					rules.Setup{Open: opener(st), Guarantee: g, HTTP2: http2}.Run(t)
				})
			}
		}
	}
}
