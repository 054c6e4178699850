package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
)

var ofPendingCalls = map[string]scenario{"call told to run now": callToldToRunNow}

// callToldToRunNow leaves a payment that timed out after its first step, and that an operator then
// retried. The next Resume finds the mark in its owner, and finishes it.
func callToldToRunNow(ctx context.Context, p *play) (answer string) {
	// A fixture's first run can't be moved, so its window has to outlast the fixture.
	const window = 100 * 365 * 24 * time.Hour

	resuming, stop := context.WithCancel(ctx)
	defer stop()
	marked := false
	op := p.resumingOperation(idem.WithRetention(idem.RetainForever), idem.WithRerunWindow(window),
		idem.WithObserver(idem.Observer{Notice: func(_ context.Context, n idem.Notice) {
			if n.Kind == idem.NoticeResumed {
				marked = strings.HasPrefix(n.Info.Owner, "idem.RunNow")
			}
		}}))
	pay := value(idem.Wrap(op, "pay", keyOf, func(ctx context.Context, _ string) (string, error) {
		defer stop()
		answer = fmt.Sprintf("%s; marked: %v", describe(idem.Step(ctx, "charge", p.charge)), marked)
		if p.first {
			return "", context.DeadlineExceeded
		}
		return answer, nil
	}, idem.UntilDone()))

	if !p.first {
		check(errors.Join(op.Resume(resuming), op.Drain(ctx)))
		return answer
	}
	_, _ = pay(ctx, p.key)
	store := admin.New(p.store, nil)
	pending := value(store.Show(ctx, admin.KeyOf(admin.Name{Operation: p.name, Scopes: []string{"pay"}, Key: p.key})))
	check(store.Retry(ctx, pending, admin.Reason{Who: "ann", Why: "test"}))
	return answer
}
