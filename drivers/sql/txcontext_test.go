package idemsql

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/idem-go/idem/driver"
)

func TestCallThatIsWaitingWhenItsTransactionEndsIsRefused(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		tx := &txContext{callLock: make(chan struct{}, 1)}
		if err := tx.lock(t.Context()); err != nil {
			t.Fatal(err)
		}

		// The function returns while one call is running, and a second call arrives after that.
		blocked, late := make(chan error), make(chan error)
		go func() { blocked <- tx.blockFurtherCalls() }()
		synctest.Wait()
		go func() { late <- tx.lock(t.Context()) }()
		synctest.Wait()
		tx.unlock()

		if err := <-blocked; err != nil {
			t.Errorf("ending the transaction returned %v", err)
		}
		if err := <-late; !errors.Is(err, driver.ErrInvalid) {
			t.Errorf("the late call received %v, want ErrInvalid", err)
		}
	})
}
