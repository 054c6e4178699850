package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/cmd/idem/internal/stores"
	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/idemmove"
	"github.com/idem-go/idem/internal/testenv"
)

// payIn calls a key in a process that just started, and reports whether it ran.
func payIn(t *testing.T, address string, alias idem.Alias, key string) (ran bool, _ error) {
	t.Helper()
	store, err := stores.Open(t.Context(), address, stores.Options{})
	testenv.Must(t, err)
	defer func() { _ = store.Close() }()
	op, err := idem.New(alias, store.Driver, idem.AtLeastOnce)
	testenv.Must(t, err)
	err = idem.Do(t.Context(), key, func(ctx context.Context) error {
		_, err := idem.Step(ctx, "charge", func(context.Context) (int, error) { ran = true; return 1, nil })
		return err
	}, idem.On(op))
	return ran, err
}

func TestMoveTakesAnAliasToEveryStoreAndBack(t *testing.T) {
	t.Parallel()
	everyStore(t, func(t *testing.T, other string, alias idem.Alias) {
		t.Helper()
		if !strings.HasPrefix(other, "sqlite:") {
			testenv.SkipUnlessMore(t, "each move watches its old store for three seconds")
		}
		file := newFile(t)
		move := func(from, to, want string, flags ...string) {
			t.Helper()
			r := command(t, append([]string{"move", "--alias", string(alias), "--store", from, "--to", to}, flags...)...)
			if r.status != 0 || !strings.HasPrefix(r.stdout, want) {
				t.Fatalf("got %+v, want %q", r, want)
			}
		}
		pay := func(address, key string, wantRun bool, wantErr error) {
			t.Helper()
			if ran, err := payIn(t, address, alias, key); ran != wantRun || !errors.Is(err, wantErr) {
				t.Fatalf("%s: got %v and %v, want %v and %v", key, ran, err, wantRun, wantErr)
			}
		}

		pay(file, "first", true, nil)
		move(file, other, "Copied 2 records", "--prepare")
		pay(other, "early", false, idem.ErrStore)
		pay(file, "second", true, nil)
		move(file, other, "Moved 4 records")
		pay(file, "late", false, idem.ErrStore)
		if r := command(t, "list", "--store", file); !strings.Contains(r.stderr, "old copies") {
			t.Errorf("got %+v, want a warning about the move", r)
		}
		pay(other, "second", false, nil)
		pay(other, "third", true, nil)
		move(file, other, "The alias is already in")
		move(other, file, "Moved 6 records")
		pay(file, "third", false, nil)
	})
}

func TestMoveNeedsANewStore(t *testing.T) {
	t.Parallel()
	file := newFile(t)
	_, err := payIn(t, file, "payments", "first")
	testenv.Must(t, err)
	for to, want := range map[string]string{"": "set IDEM_NEW_STORE or --to", file: "the same as the old one"} {
		if r := command(t, "move", "--alias", "payments", "--store", file, "--to", to); r.status == 0 || !strings.Contains(r.stderr, want) {
			t.Errorf("got %+v, want %q", r, want)
		}
	}
}

func TestMoveNamesItsFlagForARiskThatTheStoreRefuses(t *testing.T) {
	t.Parallel()
	err := explainMoveError(fmt.Errorf(`%w, or accept the risk with "acceptLostWrites: true"`, driver.ErrUnfit))
	if !strings.HasSuffix(err.Error(), "--accept-lost-writes") {
		t.Errorf("got %v", err)
	}
}

func TestMoveProgressEstimatesTheTimeLeft(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	progress, began := newMoveProgress(&log), time.Now()
	for second, done := range []int{0, 1000, 2000, 3000, 4000, 5000, 6000, 7000, 8000, 9000, 10_000} {
		progress.show(idemmove.Progress{Stage: "Copying", Done: done, Total: 9000}, began.Add(time.Duration(second)*time.Second))
	}
	if want := "Copying records...\nCopying records: 5,000 of about 9,000, 4s left\nCopying records: 10,000\n"; log.String() != want {
		t.Errorf("got %q, want %q", log.String(), want)
	}
}
