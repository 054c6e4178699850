package idemredis

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/idem-go/idem/driver"
)

func TestFateLastsUntilItsLastAttemptReturns(t *testing.T) {
	t.Parallel()
	var fates claimFates
	slow, slowDone := fates.use(driver.Token{1})
	defer slowDone()
	_, done := fates.use(driver.Token{1})
	done()

	third, done := fates.use(driver.Token{1})
	defer done()
	if granted, undone := third.tryGrant(), slow.tryUndo(); !granted || undone {
		t.Errorf("got granted=%t and undone=%t, want only a grant", granted, undone)
	}
}

func TestUndoneClaimIsEventuallyForgotten(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var fates claimFates
		fates.remember(driver.Token{1})
		time.Sleep(undoneFateLifetime)
		synctest.Wait()
		if len(fates.byToken) != 0 {
			t.Errorf("%d fates are left, want none", len(fates.byToken))
		}
	})
}
