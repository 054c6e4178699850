package main

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
	"github.com/idem-go/idem/internal/testenv"
)

var errBankDeclined = errors.New("declined")

type bankTransfer struct {
	ID    string
	Cents int
}

// stoppedPayout stores a finished payout, and ann's payout p7, which timed out at the bank. It
// returns the store's address, and a function that retries p7.
func stoppedPayout(t *testing.T) (address string, retry func() (bankTransfer, error)) {
	t.Helper()
	address = newFile(t)
	op, err := idem.New("payouts", open(t, address), idem.AtLeastOnce, idem.ReplayableSentinel("declined", errBankDeclined))
	testenv.Must(t, err)
	payOut, err := idem.Wrap(op, "pay out", idem.KeyOf(func(id string) string { return idem.JoinKey("ann", id) }),
		func(ctx context.Context, id string) (bankTransfer, error) {
			if _, err := idem.Step(ctx, "reserve", func(context.Context) (bool, error) { return true, nil }); err != nil {
				return bankTransfer{}, err
			}
			return idem.Step(ctx, "pay", func(context.Context) (bankTransfer, error) {
				if id == "p7" {
					return bankTransfer{}, context.DeadlineExceeded
				}
				return bankTransfer{"tr_6", 600}, nil
			})
		}, idem.Resumable())
	testenv.Must(t, err)
	testenv.Must(t, testenv.ErrorOf(payOut(t.Context(), "p6")))
	retry = func() (bankTransfer, error) { return payOut(t.Context(), "p7") }
	_, _ = retry()
	return address, retry
}

var stoppedKey = idem.JoinKey("ann", "p7")

func TestCommandFindsAndSettlesTheStepAtWhichASagaStopped(t *testing.T) {
	t.Parallel()
	address, retry := stoppedPayout(t)
	for _, typed := range []string{"p7", strings.TrimSuffix(stoppedKey, ",")} {
		if r := command(t, "show", typed, "--store", address); r.status != exitNotFound || !strings.Contains(r.stderr, stoppedKey) {
			t.Errorf("got %+v, want only a suggestion of the whole key", r)
		}
	}
	if r := command(t, "show", stoppedKey, "--interrupted", "--store", address); r.stdout != "pay\n" {
		t.Errorf("got %+v, want the interrupted step", r)
	}
	if shown := parse[recordJSON](t, command(t, "show", stoppedKey, "--json", "--store", address)); shown.Input == nil {
		t.Errorf("got %+v, want the input", shown)
	}

	const paid = `{"ID":"tr_7","Cents":500}`
	wantChange(t, address, exitNotChanged, `["pay"]`, "resolve", stoppedKey, "--step", "Pay", "--succeeded", paid)
	wantChange(t, address, exitFailed, "empty result", "resolve", stoppedKey, "--step", "pay", "--succeeded", "null")
	wantChange(t, address, exitFailed, "enter true", "resolve", stoppedKey, "--step", "pay", "--succeeded", "{}")
	wantChange(t, address, exitFailed, "without --step", "resolve", stoppedKey, "--step", "pay", "--not-run")
	wantChange(t, address, exitFailed, `a recent result is {"ID":"tr_6"`, "resolve", stoppedKey, "--step", "pay", "--succeeded", `"tr_7"`)
	wantChange(t, address, exitFailed, "could repeat an effect", "resolve", stoppedKey, "--continue", "--no-check")
	wantChange(t, address, exitDone, "Step recorded", "resolve", stoppedKey, "--step", "pay", "--succeeded", paid)
	wantChange(t, address, exitDone, "The call continues", "resolve", stoppedKey, "--continue")
	if got, err := retry(); err != nil || got.ID != "tr_7" {
		t.Errorf("the retry got %+v, %v, want the recorded transfer", got, err)
	}
}

func TestStepsFailureNeedsTheNameOfItsError(t *testing.T) {
	t.Parallel()
	address, retry := stoppedPayout(t)
	wantChange(t, address, exitFailed, "add --skip-steps", "resolve", stoppedKey, "--failed", "closed", "--error", "declined")
	wantChange(t, address, exitFailed, "together", "resolve", stoppedKey, "--step", "pay", "--failed", "closed")
	wantChange(t, address, exitDone, "Step recorded", "resolve", stoppedKey, "--step", "pay", "--failed", "closed", "--error", "declined")
	if _, err := retry(); !errors.Is(err, errBankDeclined) {
		t.Errorf("the retry got %v, want the registered error", err)
	}
}

type bankError struct{ Code string }

func (e *bankError) Error() string { return e.Code }

func TestCommandRecordsATypedDeclineForAWholeCall(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op, err := idem.New("transfers", open(t, address), idem.AtMostOnce, idem.Replayable[*bankError]("declined"))
	testenv.Must(t, err)
	transfer := func(key string, answer error) error {
		return idem.Do(t.Context(), key, func(context.Context) error { return answer }, idem.On(op))
	}
	_, _ = transfer("other", &bankError{"frozen"}), transfer("k", context.DeadlineExceeded)

	wantChange(t, address, exitUsage, "requires --failed", "resolve", "k", "--not-run", "--error", "declined")
	wantChange(t, address, exitUsage, "requires --error", "resolve", "k", "--failed", "no", "--error-json", "{}")
	wantChange(t, address, exitFailed, "with --error-json", "resolve", "k", "--failed", "no", "--error", "declined")
	wantChange(t, address, exitDone, "Outcome recorded", "resolve", "k", "--failed", "no", "--error", "declined", "--error-json", `{"Code":"closed"}`)
	if got, ok := errors.AsType[*bankError](transfer("k", nil)); !ok || got.Code != "closed" {
		t.Errorf("the retry got %v, want the recorded decline", got)
	}
	if shown := command(t, "show", "k", "--store", address); !strings.Contains(shown.stdout, `{"Code":"closed"}`) {
		t.Errorf("got %+v, want the error's fields", shown)
	}
}

func TestResultThatIsUnlikeTheOthersNeedsNoCheck(t *testing.T) {
	t.Parallel()
	address, _ := stoppedPayout(t)
	for _, result := range []string{`null`, `{}`, `{"Ident":"tr_7","Cents":500}`} {
		wantChange(t, address, exitFailed, "add --no-check", "resolve", stoppedKey, "--skip-steps", "--succeeded", result)
	}
	wantChange(t, address, exitFailed, "doesn't belong to an HTTP request", "resolve", stoppedKey, "--http-status", "201", "--no-check")
	wantChange(t, address, exitDone, "Outcome recorded", "resolve", stoppedKey, "--succeeded", `{"ID":"tr_7"}`, "--no-check", "--skip-steps")
	if shown := parse[recordJSON](t, command(t, "show", stoppedKey, "--json", "--store", address)); !shown.ByOperator {
		t.Errorf("got %+v, want it to show that an operator settled it", shown)
	}
}

func TestShowNeverSaysToContinueWithoutLookingForALaterStep(t *testing.T) {
	t.Parallel()
	status := explainStatus(&admin.Record{Status: admin.Unknown, SettledStep: &admin.SettledStep{Name: "pay"}})
	if !strings.Contains(status, "--interrupted") {
		t.Errorf("got %q, although a second payment may have been interrupted since the first was recorded", status)
	}
}
