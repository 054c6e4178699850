package tests_test

import (
	"testing"

	"github.com/idem-go/idem/idemotel"
)

func TestNilOptionIsAnError(t *testing.T) {
	t.Parallel()
	if _, err := idemotel.New(nil); err == nil {
		t.Error("got no error, want one")
	}
}
