package tests_test

import (
	"strings"
	"testing"

	"github.com/idem-go/idem/stores"
)

func TestAddressMayEndInACommentOnlyInsideQuotes(t *testing.T) {
	t.Parallel()
	for address, refused := range map[string]bool{
		"sqlite:/data/idem.db # production":      true,
		"sqlite:/data/idem.db\t#production":      true,
		"redis://cache#shop: # ask ops/payments": true,
		`"redis://cache#shop: # production"`:     false,
		"sqlite:/data/Branch #4/idem.db":         false,
		"postgres://app:x # y@db/shop":           false,
	} {
		_, err := stores.Parse(address)
		if (err != nil) != refused || refused && !strings.Contains(err.Error(), "comment") {
			t.Errorf("%q: got %v, want a refusal: %v", address, err, refused)
		}
	}
}
