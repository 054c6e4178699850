package tests_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

// wantCauseFirst checks that a message names its likely cause before its rare one.
func wantCauseFirst(t *testing.T, message, likely, rare string) {
	t.Helper()
	if _, rest, found := strings.Cut(message, likely); !found || !strings.Contains(rest, rare) {
		t.Errorf("got %q, want %q followed by %q", message, likely, rare)
	}
}

func TestCommitWithoutAResultBlamesACrashBeforeASharedHelper(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.SQLite)
	x.want(x.process(), x.payThen(errInterrupted), errInterrupted, 1)
	x.want(x.process(), x.mustNotRun, idem.ErrResultOmitted, 1)

	logged := strings.Join(x.log.Lines("committed without a result", "check that the request took effect"), "\n")
	wantCauseFirst(t, logged, "crashed or failed", "shared helper")
}

func TestSuccessWithoutEnlistBlamesTheWiringBeforeTheContext(t *testing.T) {
	t.Parallel()
	x := openTill(t, testenv.SQLite)
	x.want(x.process(), func(context.Context) error { return nil }, nil, 0)
	wantCauseFirst(t, strings.Join(x.log.Lines("without enlisting"), "\n"), "runs inside idem's middleware", "context")
}

func TestOpenTransactionBlamesALostProcessBeforeAMissingRollback(t *testing.T) {
	t.Parallel()
	testenv.SkipUnlessMore(t, "it waits for a timeout of 10 seconds")
	x := openTill(t, testenv.Postgres)
	resume := x.suspend(func(ctx context.Context, pause func()) error {
		return x.inEnlistedTx(ctx, func(context.Context, *sql.Tx) error {
			pause()
			return errInterrupted
		})
	})
	defer func() { _ = resume() }()

	err := idem.Do(t.Context(), "k", x.mustNotRun, idem.On(x.process()))
	if err == nil {
		t.Fatal("the retry succeeded while the first transaction was open")
	}
	wantCauseFirst(t, err.Error(), "froze or lost its connection", "rolls back")
}
