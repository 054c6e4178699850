package tests_test

import (
	"testing"

	"github.com/idem-go/idem"
	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

func TestUnknownListsAndSettlesEveryKindOfKeyInAKeyValueStore(t *testing.T) {
	t.Parallel()
	for name, kind := range kvmem.Kinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			store, err := idemkv.New(&kvmem.Backend{Kind: kind})
			testenv.Must(t, err)
			settleEveryKindOfKey(t, operationOn(t, store, idem.AtMostOnce))
		})
	}
}
