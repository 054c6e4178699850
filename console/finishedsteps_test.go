package console_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/console"
	"github.com/idem-go/idem/internal/testenv"
	"github.com/idem-go/idem/internal/testenv/stores"
)

func TestConfirmationSaysThatFinishedStepsAreNotUndone(t *testing.T) {
	t.Parallel()
	d := stores.Memory(t)
	down := idem.Transient(errors.New("the provider is down"))
	op := stores.Operation(t, "payouts", d, idem.AtLeastOnce)
	payOut, err := idem.Wrap(op, "pay out", idem.KeyOf(strings.Clone), func(ctx context.Context, _ string) (int, error) {
		_, err := idem.Step(ctx, "reserve", func(context.Context) (int, error) { return 500, nil })
		return 0, errors.Join(err, down)
	}, idem.Resumable())
	testenv.Must(t, err)
	if _, err := payOut(t.Context(), "payout"); !errors.Is(err, down) {
		t.Fatalf("got %v, want %v", err, down)
	}

	s := open(t, d, console.WithActions(ann))
	record := pageOf(t, s, "payout")
	for action, warns := range map[string]bool{"failed": true, "forget": true, "not-run": false} {
		p := s.post("change?"+record.url.RawQuery, record.form("action", action, "failure", "given up", "why", "test"))
		if !p.says("Confirm this change") || p.says("such as a reservation") != warns {
			t.Errorf("%s: want a confirmation with a warning: %t, but got %s", action, warns, p.body)
		}
	}
}
