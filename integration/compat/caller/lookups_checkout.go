package main

import (
	"context"
	"time"

	"github.com/idem-go/idem"
)

// unpack.sh leaves this file out of the release's caller.

func init() { //nolint:gochecknoinits // the other files can't name anything in this one
	chargeStep = func(ctx context.Context, purpose string, send sendFunc) (string, error) {
		provider := idem.Provider{KeyPurpose: purpose, Deduplicates: true, SearchLag: time.Hour}
		cannotSearch := func(context.Context, string) (string, bool, error) { return "", false, context.DeadlineExceeded }
		return idem.StepWithLookup(ctx, "charge", provider, send, cannotSearch)
	}
}
