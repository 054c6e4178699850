package idemriver_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
	"github.com/idem-go/idem/transports/idemriver"
)

func TestErrorOfAWorkerReachesRiverUnchanged(t *testing.T) {
	t.Parallel()
	for returned, logged := range map[error]string{
		errors.New("broken"):                  "repeated failure",
		river.JobCancel(errors.New("refund")): "dead letter",
		river.JobSnooze(time.Minute):          "",
	} {
		var log testenv.Log
		once, err := idemriver.Middleware(stores.Operation(t, "jobs", stores.Memory(t), idem.AtLeastOnce, idem.WithLogger(log.Logger())), idemriver.Arg("order"),
			idem.WithInputFingerprint("EncodedArgs"))
		testenv.Must(t, err)
		for range 2 {
			job := &rivertype.JobRow{ID: 12, Kind: "charge", EncodedArgs: []byte(`{"order":7}`)}
			if got := once.Work(t.Context(), job, func(context.Context) error { return returned }); got != returned { //nolint:errorlint // the very same
				t.Errorf("got %v, want %v", got, returned)
			}
		}
		if got := log.Lines(logged, "job 12"); (len(got) > 0) != (logged != "") {
			t.Errorf("%v: got the log %q, want %q", returned, log.Lines(), logged)
		}
	}
}
