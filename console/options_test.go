package console_test

import (
	"testing"

	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestNilOptionIsAnError(t *testing.T) {
	t.Parallel()
	if _, err := console.New(stores.Memory(t), nil); err == nil {
		t.Error("got no error, want one")
	}
}
