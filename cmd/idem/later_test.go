package main

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/testenv"
)

func TestListSumsUpTheCallsOfLaterThatWait(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "events", idem.AtLeastOnce)
	publish, err := idem.Later(op, "publish", idem.KeyOf(strings.Clone), func(_ context.Context, id string) error {
		if id == "sent" {
			return nil
		}
		return errors.New("the broker is down")
	})
	testenv.Must(t, err)
	before := time.Now().Truncate(time.Second)
	for _, id := range []string{"sent", "first", "second"} {
		testenv.Must(t, publish(t.Context(), id))
	}
	testenv.Must(t, op.Drain(t.Context()))

	type list struct {
		Records []struct{ Key string }
		Backlog struct {
			Calls int
			Since time.Time
		}
	}
	got := parse[list](t, command(t, "list", "--status", "waiting", "--json", "--store", address))
	if len(got.Records) != 2 || got.Backlog.Calls != 2 || got.Backlog.Since.Before(before) || got.Backlog.Since.After(time.Now()) {
		t.Errorf("got %+v, want two calls that were stored after %v", got, before)
	}
	if out := command(t, "list", "--store", address).stderr; !strings.Contains(out, "without an outcome: 2. The oldest was stored") {
		t.Errorf("list printed %q", out)
	}
}

func TestShowPrintsTheKeyThatAStepHasPassedOn(t *testing.T) {
	t.Parallel()
	address := newFile(t)
	op := operation(t, open(t, address), "payments", idem.AtLeastOnce)
	passedOn, err := idem.Execute(t.Context(), "k", func(ctx context.Context) (string, error) {
		return idem.Step(ctx, "charge", func(ctx context.Context) (string, error) {
			attempt, _ := idem.FromContext(ctx)
			return attempt.StepKey("psp"), nil
		})
	}, idem.On(op))
	testenv.Must(t, err)

	if got := command(t, "show", "k", "--purpose", "psp", "--step", "charge", "--store", address); got.stdout != passedOn+"\n" {
		t.Errorf("got %+v, want %q", got, passedOn)
	}
}
