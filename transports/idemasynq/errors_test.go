package idemasynq_test

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/hibiken/asynq"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemasynq"
)

func TestErrorOfAHandlerReachesAsynqUnchanged(t *testing.T) {
	t.Parallel()
	for returned, logged := range map[error]string{
		errors.New("broken"):                      "repeated failure",
		fmt.Errorf("refund: %w", asynq.SkipRetry): "dead letter",
		asynq.RevokeTask:                          "dead letter",
	} {
		var log testenv.Log
		once, err := idemasynq.Middleware(stores.Operation(t, "tasks", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(log.Logger())), idemasynq.Header("key"),
			idem.WithInputFingerprint("Payload"))
		testenv.Must(t, err)
		handler := once(asynq.HandlerFunc(func(context.Context, *asynq.Task) error { return returned }))
		for range 2 {
			task := asynq.NewTaskWithHeaders("charge", nil, map[string]string{"key": "order-7"})
			if got := handler.ProcessTask(t.Context(), task); got != returned { //nolint:errorlint // the very same
				t.Errorf("got %v, want %v", got, returned)
			}
		}
		if len(log.Lines(logged, "order-7")) == 0 {
			t.Errorf("%v: got the log %q, want %q", returned, log.Lines(), logged)
		}
	}
}
