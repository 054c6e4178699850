package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/idem-go/idem"
)

// Share these with the function that pays.
const (
	payoutFunc    = "pay out" // the name passed to Wrap
	payoutPurpose = "payout"  // the purpose passed to StepKey
)

// These are the final statuses in the provider's export.
const (
	statusPaid     = "paid"
	statusDeclined = "declined"
)

var ErrDeclined = errors.New("declined")

// maxInFlight is the longest that a request can take to show up in the provider's export.
const maxInFlight = 10 * time.Minute

// Export lists every payment that the provider received between From and Until.
type Export struct {
	From, Until time.Time
	Payments    []Payment
}

type Payment struct{ Reference, ID, Status string }

type Settler struct {
	Payouts      *idem.Operation
	UpdateRow    func(context.Context, idem.UnknownOutcome, Payment) error // must be repeatable
	Apply        bool                                                      // false for a dry run
	AllowNoMatch bool                                                      // see Settle
}

// Settle settles the unknown payouts, and returns how many of them ended in each way.
func (s Settler) Settle(ctx context.Context, export Export) (map[string]int, error) {
	if export.From.IsZero() || export.Until.After(time.Now()) {
		return nil, errors.New("set the period that the export covers, and check its time zone")
	}
	payments := map[string][]Payment{}
	for _, p := range export.Payments {
		payments[p.Reference] = append(payments[p.Reference], p)
	}

	var missing, found []idem.UnknownOutcome
	for u, err := range s.Payouts.Unknown(ctx) {
		switch {
		case err != nil:
			return nil, err
		case len(u.Scopes) == 0 || u.Scopes[0] != payoutFunc:
			log.Printf("%q %q: skipped, because it isn't a payout", u.Scopes, u.Key)
		case len(payments[u.StepKey(payoutPurpose)]) == 0:
			missing = append(missing, u)
		default:
			found = append(found, u)
		}
	}
	if len(found) == 0 && len(missing) > 0 && !s.AllowNoMatch {
		return nil, errors.New("no reference matches; check the purpose, the step, and the export, " +
			"and set AllowNoMatch only if none of these payouts reached the provider")
	}

	// The missing payouts go first, so that some references still match if you rerun after a crash.
	counts := map[string]int{}
	for _, u := range slices.Concat(missing, found) {
		covered := u.ClaimedAt.After(export.From) && u.EndedAt.Add(maxInFlight).Before(export.Until)
		result, err := s.settleOne(ctx, u, payments[u.StepKey(payoutPurpose)], covered)
		if err != nil {
			return counts, fmt.Errorf("%q %q: %w", u.Scopes, u.Key, err)
		}
		log.Printf("%q %q: %s", u.Scopes, u.Key, result)
		counts[result]++
	}
	return counts, nil
}

func (s Settler) settleOne(
	ctx context.Context, u idem.UnknownOutcome, payments []Payment, covered bool,
) (result string, err error) {
	var outcome idem.Outcome
	switch {
	case len(payments) > 1:
		return "LEFT: the export lists it more than once", nil
	case len(payments) == 1 && payments[0].Status == statusPaid:
		result, outcome = statusPaid, idem.Succeeded(payments[0].ID)
	case !covered:
		return "LEFT: the export doesn't cover its last run", nil
	case len(payments) == 0:
		result, outcome = "not run", idem.NotRun()
	case payments[0].Status == statusDeclined:
		result, outcome = statusDeclined, idem.Failed(ErrDeclined)
	default:
		return "LEFT: its status is " + payments[0].Status, nil
	}
	if !s.Apply {
		return "dry run: " + result, nil
	}

	// Update your own data first, because a settled record is never listed again.
	if len(payments) == 1 {
		if err := s.UpdateRow(ctx, u, payments[0]); err != nil {
			return "", err
		}
	}
	settled, err := u.Resolve(ctx, outcome)
	if !settled {
		return "changed since it was listed", err
	}
	return result, nil
}
