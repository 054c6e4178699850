//go:build !format1 && !commit_e636b79 && !commit_bab3d10 && !commit_5e5d2ed

package main

import (
	"context"

	"github.com/idem-go/idem"
	"github.com/idem-go/idem/internal/admin"
)

func keepingDeadLetters() []idem.OperationOption {
	return []idem.OperationOption{idem.WithDeadLetterInput()}
}

// retriedDeadLetter does what "idem retry" does for the dead letter of [callsWithNotes].
func retriedDeadLetter(ctx context.Context, p *play) string {
	store := admin.New(p.store, nil)
	dead := value(store.Show(ctx, admin.KeyOf(admin.Name{Operation: eventsWithNotes, Scopes: []string{"announce", "idem.Later"}, Key: "dead"})))
	return describe(dead.Status, store.Retry(ctx, dead, admin.Reason{Who: "ann", Why: "test"}))
}
