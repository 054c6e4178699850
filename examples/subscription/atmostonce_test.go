package main

import (
	"context"
	"errors"
	"net/http"
	"os"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

// These tests check the service with the other way to send a mail, which
// docs/how-to/pay-without-untildone.md shows.

var errNotSent = errors.New("the mail was certainly not sent")

func sendAtMostOnce(
	ctx context.Context, mails *idem.Operation, id string, send func(context.Context) error,
) error {
	return idem.Do(ctx, id, func(ctx context.Context) error {
		err := send(ctx)
		if errors.Is(err, errNotSent) {
			attempt, _ := idem.FromContext(ctx)
			return errors.Join(err, attempt.NoEffect()) // allows another try
		}
		return err
	}, idem.On(mails))
}

func TestGuideOnProvidersShowsThisFunction(t *testing.T) {
	t.Parallel()
	const begin = "func sendAtMostOnce("
	_, code, _ := strings.Cut(string(must(os.ReadFile("../../docs/how-to/pay-without-untildone.md"))), begin)
	code, _, _ = strings.Cut(code, "```")
	if code == "" || !strings.Contains(string(must(os.ReadFile("atmostonce_test.go"))), begin+code) {
		t.Errorf("the guide shows\n%s%s\nwant the function of this file", begin, code)
	}
}

func TestMailThatWasNotSentIsTriedAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.mailAtMostOnce(t)
	f.failOnce("mail", errNotSent)

	f.post(t, "ann", "visa", http.StatusCreated)
	f.resume(t)
	f.want(t, 1, "charge", "mail", "mail")
	f.wantJobFinished(t, true)
}

func TestMailThatTimesOutWaitsForAnOperator(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		outcome idem.Outcome
		calls   []string
	}{
		"it was sent":     {idem.Succeeded(nil), []string{"charge", "mail"}},
		"it was not sent": {idem.NotRun(), []string{"charge", "mail", "mail"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			mails := f.mailAtMostOnce(t)
			f.failOnce("mail", context.DeadlineExceeded)

			f.post(t, "ann", "visa", http.StatusCreated)
			f.resume(t)
			f.want(t, 1, "charge", "mail")
			f.wantJobFinished(t, false)

			testenv.Must(t, mails.Resolve(t.Context(), "receipt-1", c.outcome))
			f.resume(t)
			f.want(t, 1, c.calls...)
			f.wantJobFinished(t, true)
		})
	}
}

// mailAtMostOnce makes the service send its only receipt with sendAtMostOnce, and returns the
// operation.
func (f *fixture) mailAtMostOnce(t *testing.T) *idem.Operation {
	t.Helper()
	mails := must(idem.New("mails", must(idemsql.Open(t.Context(), f.db)), idem.AtMostOnce))
	send := f.service.mail
	f.service.mail = func(ctx context.Context, to, text string) error {
		return sendAtMostOnce(ctx, mails, "receipt-1", func(ctx context.Context) error { return send(ctx, to, text) })
	}
	return mails
}
