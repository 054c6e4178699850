package idemmongo

import (
	"errors"
	"testing"
	"testing/synctest"

	"go.mongodb.org/mongo-driver/v2/mongo"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/testenv"
)

func TestCallDoesNotWaitForItsCallerForEver(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		outer := &txContext{Context: t.Context(), tx: &transaction{session: new(mongo.Session)}}
		leave, err := outer.lockSession(t.Context())
		testenv.Must(t, err)
		defer leave()

		if _, err := (queryRunner{}).joinTransaction(t.Context(), outer, nil, nil); !errors.Is(err, driver.ErrBusy) {
			t.Errorf("got %v, want ErrBusy", err)
		}
	})
}
