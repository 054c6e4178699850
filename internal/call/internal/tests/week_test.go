package tests_test

import (
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore"
	"github.com/idem-go/idem/internal/testenv/servers/bubblestore/relay"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/internal/testenv/suites/slowpayments"
)

func TestWeekOfDebitsNeedsNoOperator(t *testing.T) {
	t.Parallel()
	t.Run("memory", func(t *testing.T) {
		t.Parallel()
		synctest.Test(t, func(t *testing.T) {
			week := slowpayments.UsualWeek()
			week.AlwaysResumes = testenv.All()
			week.Check(t, relay.Direct(stores.Memory(t)))
		})
	})
	bubblestore.Each(t, slowpayments.UsualWeek().Check)
}
