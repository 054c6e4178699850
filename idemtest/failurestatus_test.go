package idemtest

import (
	"net/http"
	"testing"

	"github.com/idem-go/idem/internal/testenv"
)

// No response would match such a status, so the check would pass without testing anything.
func TestFailureStatusAbove599IsRejected(t *testing.T) {
	t.Parallel()
	testenv.Must(t, WithFailureStatus(599)(new(config)))
	testenv.WantMessage(t, WithFailureStatus(http.StatusPaymentRequired, 5000)(new(config)), "from 400 to 599")
}
