package idemkv

import (
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/internal/testenv/fakes/kvmem"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore/relay"
	"github.com/idem-go/idem/internal/testenv/suites/slowpayments"
)

func TestWeekOfDebitsNeedsNoOperator(t *testing.T) {
	t.Parallel()
	eachKind(t, func(t *testing.T, kind kvmem.Kind) {
		t.Helper()
		synctest.Test(t, func(t *testing.T) {
			slowpayments.UsualWeek().Check(t, relay.Direct(newStore(t, &kvmem.Backend{Kind: kind})))
		})
	})
}
