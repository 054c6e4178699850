package tests_test

import (
	"context"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ThreeDotsLabs/watermill/message"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemwatermill"
)

// Watermill redelivers immediately, so the duplicate has to wait in the middleware, however many
// keys its handler has.
func TestDuplicateOfABatchNeedsOneDelivery(t *testing.T) {
	t.Parallel()
	for _, keys := range []int{1, 12, 60} {
		synctest.Test(t, func(t *testing.T) {
			op := stores.Operation(t, "payouts", stores.Memory(t), idem.AtLeastOnce)
			middleware, err := idemwatermill.Middleware(op, idemwatermill.UUID, idem.WithInputFingerprint("Payload"))
			testenv.Must(t, err)

			payouts := 0
			pay := func(context.Context) error {
				payouts++
				time.Sleep(250 * time.Millisecond)
				return nil
			}
			handle := middleware(func(m *message.Message) ([]*message.Message, error) {
				for key := range keys {
					if err := idem.Do(m.Context(), strconv.Itoa(key), pay, idem.On(op)); err != nil {
						return nil, err
					}
				}
				return nil, nil
			})
			ctx := named(t, "payroll")
			deliver := func() error {
				m := orderMessage("batch")
				m.SetContext(ctx)
				return testenv.ErrorOf(handle(m))
			}

			firstCopy := make(chan error, 1)
			go func() { firstCopy <- deliver() }()
			synctest.Wait()
			if err := deliver(); err != nil || payouts != keys {
				t.Errorf("got %v after %d payouts, want no error after %d", err, payouts, keys)
			}
			testenv.Must(t, <-firstCopy)
		})
	}
}
