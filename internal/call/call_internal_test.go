package call

import (
	"reflect"
	"testing"
)

// Every Execute and Step allocates a call, so a new field costs memory even if it adds no
// allocation.
func TestCallStateStaysSmall(t *testing.T) {
	t.Parallel()
	const maxBytes = 432
	if got := reflect.TypeFor[Call]().Size(); got > maxBytes {
		t.Errorf("a call takes %d bytes, want at most %d", got, maxBytes)
	}
}
