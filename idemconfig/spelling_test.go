package idemconfig_test

import (
	"context"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/idemconfig"
	"github.com/idem-go/idem/internal/testenv"
)

func TestSettingsHaveAnyCaseAndSpaces(t *testing.T) {
	t.Parallel()
	registry, err := idemconfig.Open(t.Context(), idemconfig.Config{
		Store: " MEMORY: ", Default: "payments ", StoreTimeout: " ",
		Operations: map[string]idemconfig.Operation{
			"payments": {Store: " ", Guarantee: " AT_LEAST_ONCE", Retention: "7 D", Tombstone: " Forever ", Lease: "30S", Wait: " "},
		},
	})
	testenv.Must(t, err)
	testenv.Must(t, idem.Do(registry.Context(t.Context()), "order-7", func(context.Context) error { return nil }))
	testenv.Must(t, registry.Close(t.Context()))
}
