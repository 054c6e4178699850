package idemkv_test

import (
	"testing"

	"github.com/idem-go/idem/conformance/kvtest"
	idemkv "github.com/idem-go/idem/drivers/kv"
	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
)

func TestConformance(t *testing.T) {
	t.Parallel()
	for name, kind := range kvmem.Kinds {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			kvtest.Run(t, kvtest.Config{Open: func(testing.TB) idemkv.Backend { return &kvmem.Backend{Kind: kind} }})
		})
	}
}
