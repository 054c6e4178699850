package idemriver_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/riverqueue/river"
	"github.com/riverqueue/river/rivertype"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/transports/idemriver"
)

func TestFinishedStepOutlastsTheDefaultRetries(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func() error{
		"error": func() error { return errBroken },
		"panic": func() error { panic(errBroken) },
	} {
		synctest.Test(t, func(t *testing.T) {
			once, err := idemriver.Middleware(operation(t, idem.AtLeastOnce), idemriver.Metadata("key"), idem.WithInputFingerprint("EncodedArgs"))
			testenv.Must(t, err)
			runs, charges := 0, 0
			attempt := func(row *rivertype.JobRow) {
				defer func() { _ = recover() }() // as River does
				_ = once.Work(t.Context(), row, func(ctx context.Context) error {
					runs++
					_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) {
						charges++
						return charges, nil
					})
					testenv.Must(t, err)
					return fail()
				})
			}

			row := job("fulfill", "order-7")
			row.MaxAttempts = river.MaxAttemptsDefault
			for row.Attempt = 1; row.Attempt <= row.MaxAttempts; row.Attempt++ {
				attempt(row)
				time.Sleep(time.Until(new(river.DefaultClientRetryPolicy).NextRetry(row)))
				row.Errors = append(row.Errors, rivertype.AttemptError{})
			}
			if charges != 1 || runs != row.MaxAttempts {
				t.Errorf("%s: got %d charges in %d runs, want 1 in %d", name, charges, runs, row.MaxAttempts)
			}
		})
	}
}
