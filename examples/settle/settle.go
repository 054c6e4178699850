package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"regexp"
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

// stepKeyForm matches what StepKey returns.
var stepKeyForm = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

type Settler struct {
	Payouts *idem.Operation
	// CreatedAt returns when your service first received the payout, or zero if it can't tell.
	CreatedAt func(context.Context, idem.UnknownOutcome) (time.Time, error)
	// UpdateRow writes the provider's result to your own data. It must be safe to repeat.
	UpdateRow func(context.Context, idem.UnknownOutcome, Payment) error
	// Apply is false for a dry run.
	Apply bool
	// AllowNoMatch records payouts as not run even if no payout at all is in the export.
	AllowNoMatch bool
}

// Settle settles the unknown payouts, and returns how many of them ended in each way.
func (s Settler) Settle(ctx context.Context, export Export) (map[string]int, error) {
	if export.From.IsZero() || export.Until.After(time.Now()) {
		return nil, errors.New("set the period that the export covers, and check its time zone")
	}
	payments := map[string][]Payment{}
	for _, p := range export.Payments {
		if !stepKeyForm.MatchString(p.Reference) { // it may be a paid payout that would look missing
			return nil, fmt.Errorf("the reference %q isn't a lowercase UUID; correct it, or remove "+
				"the payment from the export if it isn't a payout", p.Reference)
		}
		payments[p.Reference] = append(payments[p.Reference], p)
	}

	counts := map[string]int{}
	report := func(u idem.UnknownOutcome, result string) {
		log.Printf("%q %q: %s", u.Scopes, u.Key, result)
		counts[result]++
	}
	var missing, found []idem.UnknownOutcome
	for u, err := range s.Payouts.Unknown(ctx) {
		switch {
		case err != nil:
			return nil, err
		case len(u.Scopes) == 0 || u.Scopes[0] != payoutFunc:
			report(u, "LEFT: it isn't a payout")
		case len(payments[u.StepKey(payoutPurpose)]) == 0:
			missing = append(missing, u)
		default:
			found = append(found, u)
		}
	}

	// The missing payouts go first, so that some references still match if you rerun after a crash.
	for _, u := range slices.Concat(missing, found) {
		createdAt, err := s.CreatedAt(ctx, u)
		if err != nil {
			return counts, fmt.Errorf("%q %q: %w", u.Scopes, u.Key, err)
		}
		covered := createdAt.After(export.From) && u.EndedAt.Add(maxInFlight).Before(export.Until)
		if covered && len(found) == 0 && !s.AllowNoMatch {
			return counts, errors.New("no reference matches; check the purpose, the step, and the " +
				"export, and set AllowNoMatch only if none of these payouts reached the provider")
		}

		result, err := s.settleOne(ctx, u, payments[u.StepKey(payoutPurpose)], covered)
		if err != nil {
			return counts, fmt.Errorf("%q %q: %w", u.Scopes, u.Key, err)
		}
		report(u, result)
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
		return "LEFT: the export doesn't cover all of its runs", nil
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
		return "LEFT: it was settled, ran again, or expired in the meantime", err
	}
	return result, nil
}
