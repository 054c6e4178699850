package main

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	idemsql "github.com/idem-go/idem/drivers/sql"
	"github.com/idem-go/idem/internal/testenv"
)

var errAfterCommit = errors.New("the mail server is down")

// enlistingService has one key, "pay-42", whose function commits its own transaction.
type enlistingService struct {
	t       *testing.T
	address string
	store   *idemsql.Store
	op      *idem.Operation
}

func newEnlistingService(t *testing.T) enlistingService {
	t.Helper()
	address := newFile(t)
	store := open(t, address).(*idemsql.Store)
	op, err := idem.New("payments", store, idem.AtLeastOnce, idem.WithOwnTransaction(), idem.WithLeaseTTL(time.Hour), idem.WithMaxLease(time.Hour))
	testenv.Must(t, err)
	return enlistingService{t: t, address: address, store: store, op: op}
}

// pay calls a function that commits, and then returns what afterCommit does.
func (s enlistingService) pay(afterCommit func() error) (result string, ran bool, err error) {
	result, err = idem.Execute(s.t.Context(), "pay-42", func(ctx context.Context) (string, error) {
		ran = true
		tx := s.store.DB().MustBegin()
		if _, err := s.store.Enlist(ctx, tx); err != nil {
			return "", err
		}
		return "receipt 1", errors.Join(tx.Commit(), afterCommit())
	}, idem.On(s.op))
	return result, ran, err
}

func (s enlistingService) failAfterCommit() {
	s.t.Helper()
	if _, _, err := s.pay(func() error { return errAfterCommit }); !errors.Is(err, errAfterCommit) {
		s.t.Fatalf("got %v, want %v", err, errAfterCommit)
	}
}

func (s enlistingService) wantOmittedResult() {
	s.t.Helper()
	if _, ran, err := s.pay(func() error { return nil }); ran || !errors.Is(err, idem.ErrResultOmitted) {
		s.t.Fatalf("got %v (the function ran: %t), want ErrResultOmitted without a run", err, ran)
	}
}

func (s enlistingService) command(args ...string) result {
	s.t.Helper()
	return command(s.t, append(args, "pay-42", "--store", s.address)...)
}

func (s enlistingService) change(args ...string) result {
	s.t.Helper()
	fence := parse[recordJSON](s.t, s.command("show", "--json")).Fence
	return s.command(append(args, "--fence", strconv.FormatInt(fence, 10), "--why", "test", "--yes")...)
}

// wantShownCommit checks that show reports the commit and what a retry receives, and doesn't list
// the mark as a step.
func (s enlistingService) wantShownCommit(status, retryReceives string) {
	s.t.Helper()
	text := s.command("show").stdout
	if !strings.Contains(text, "committed") || !strings.Contains(text, retryReceives) ||
		strings.Contains(text, "the next call runs") || strings.Contains(text, "\nstep") {
		s.t.Errorf("got\n%s\nwant the commit and %q, and no step or next run", text, retryReceives)
	}
	shown := parse[map[string]any](s.t, s.command("show", "--json"))
	if shown["status"] != status || shown["committed"] != true || shown["steps"] != nil {
		s.t.Errorf("got %v, want the status %s, a commit, and no steps", shown, status)
	}
}

func TestShowSaysThatATransactionCommittedAndWhatARetryReceives(t *testing.T) {
	t.Parallel()
	s := newEnlistingService(t)
	_, _, err := s.pay(func() error {
		s.wantShownCommit("running", "a retry has to wait")
		s.store.DB().MustExec("UPDATE idem_records SET lease_end = claimed_at - 1 WHERE state = 1")
		s.wantShownCommit("stuck", "a retry receives ErrResultOmitted")
		return errAfterCommit
	})
	if !errors.Is(err, errAfterCommit) {
		t.Fatalf("got %v, want %v", err, errAfterCommit)
	}
	s.wantShownCommit("released", "a retry receives ErrResultOmitted")
	s.wantOmittedResult()
	s.wantShownCommit("completed", "a retry receives ErrResultOmitted")

	s.store.DB().MustExec("DELETE FROM idem_records WHERE id <> ?", []byte("pay-42")) // as a purge deletes the mark
	s.wantShownCommit("completed", "a retry receives ErrResultOmitted")
}

func TestShowSaysThatAKeyThatRolledBackRunsAgain(t *testing.T) {
	t.Parallel()
	s := newEnlistingService(t)
	_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		tx := s.store.DB().MustBegin()
		return errors.Join(testenv.ErrorOf(s.store.Enlist(ctx, tx)), tx.Rollback(), errAfterCommit)
	}, idem.On(s.op))

	if text := s.command("show").stdout; !strings.Contains(text, "the next call runs the function") || strings.Contains(text, "committed") {
		t.Errorf("got\n%s\nwant another run and no commit", text)
	}
}

func TestStepNamedCommitIsNotTakenForACommit(t *testing.T) {
	t.Parallel()
	s := newEnlistingService(t)
	saga, err := idem.New("sagas", s.store, idem.AtLeastOnce)
	testenv.Must(t, err)
	_ = idem.Do(t.Context(), "pay-42", func(ctx context.Context) error {
		_, err := idem.Step(ctx, "commit", func(context.Context) (int, error) { return 500, nil })
		return errors.Join(err, errAfterCommit)
	}, idem.On(saga))

	if text := s.command("show").stdout; !strings.Contains(text, "commit: finished") || strings.Contains(text, "committed") {
		t.Errorf("got\n%s\nwant the step and no commit", text)
	}
	if got := s.change("resolve", "--not-run"); got.status != exitDone {
		t.Errorf("got %+v, want --not-run to work", got)
	}
}

func TestNotRunIsRefusedAfterACommit(t *testing.T) {
	t.Parallel()
	wantRefusal := func(s enlistingService) {
		t.Helper()
		got := s.change("resolve", "--not-run", "--replace")
		if got.status != exitNotChanged || !strings.Contains(got.stderr, "transaction committed") || !strings.Contains(got.stderr, "idem forget") {
			t.Errorf("got %+v, want no change, the commit, and a hint about idem forget", got)
		}
	}

	failed := newEnlistingService(t)
	failed.failAfterCommit()
	wantRefusal(failed)
	failed.wantOmittedResult()
	wantRefusal(failed)

	succeeded := newEnlistingService(t)
	_, _, err := succeeded.pay(func() error { return nil })
	testenv.Must(t, err)
	wantRefusal(succeeded)
	if result, ran, err := succeeded.pay(func() error { return nil }); result != "receipt 1" || ran || err != nil {
		t.Errorf("got %q, %v (the function ran: %t), want the stored result", result, err, ran)
	}
}

func TestNotRunIsStillRefusedOnceTheCommitMarkIsPurged(t *testing.T) {
	t.Parallel()
	s := newEnlistingService(t)
	s.failAfterCommit()
	s.wantOmittedResult()
	s.store.DB().MustExec("DELETE FROM idem_records WHERE id <> ?", []byte("pay-42")) // as a purge does a day later

	for _, args := range [][]string{{"resolve", "--not-run"}, {"resolve", "--not-run", "--replace"}} {
		if got := s.change(args...); got.status != exitNotChanged || !strings.Contains(got.stderr, "idem forget") {
			t.Errorf("%v: got %+v, want no change and a hint about idem forget", args, got)
		}
	}
	s.wantOmittedResult()
}

func TestOperatorRecordsTheResultOfACommitBeforeOrAfterARetry(t *testing.T) {
	t.Parallel()
	for _, wasRetried := range []bool{false, true} {
		s := newEnlistingService(t)
		s.failAfterCommit()
		args := []string{"resolve", "--succeeded", `"receipt 7"`, "--no-check"}
		if wasRetried {
			s.wantOmittedResult()
			if got := s.change(args...); !strings.Contains(got.stderr, "transaction committed") || !strings.Contains(got.stderr, "add --replace") {
				t.Errorf("got %+v, want the commit and a hint about --replace", got)
			}
			args = append(args, "--replace")
		}

		if got := s.change(args...); got.status != exitDone || !strings.Contains(got.stdout, "transaction committed") || strings.Contains(got.stdout, "steps") {
			t.Errorf("got %+v, want a change that mentions the commit and no steps", got)
		}
		if result, ran, err := s.pay(func() error { return nil }); result != "receipt 7" || ran || err != nil {
			t.Errorf("got %q, %v (the function ran: %t), want the recorded result", result, err, ran)
		}
	}
}

func TestForgetWarnsThatACommitIsRepeated(t *testing.T) {
	t.Parallel()
	s := newEnlistingService(t)
	s.failAfterCommit()
	if got := s.change("forget"); got.status != exitDone || !strings.Contains(got.stdout, "transaction committed") || strings.Contains(got.stdout, "steps") {
		t.Errorf("got %+v, want a warning about the commit and none about steps", got)
	}
	if _, ran, err := s.pay(func() error { return nil }); !ran || err != nil {
		t.Errorf("got %v (the function ran: %t), want a new run", err, ran)
	}
}
