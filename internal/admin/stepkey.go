package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/idem-go/idem/driver"
	"github.com/idem-go/idem/internal/driverkit/enlist"
	"github.com/idem-go/idem/internal/format/identity"
	"github.com/idem-go/idem/internal/protocol/steprecord"
)

// ErrStepNeeded is returned if an operator asks for the provider's key of a call with steps, and
// doesn't say which step sent it.
var ErrStepNeeded = errors.New("a key for the wrong step makes a payment look as if it never arrived")

// CheckPurpose returns an error if the purpose of a provider's key looks like a slip of the hand.
func CheckPurpose(purpose string) error {
	const consequence = "and a key for the wrong purpose makes a payment look as if it never arrived"
	switch {
	case purpose == "":
		return errors.New("the purpose is empty, " + consequence)
	case strings.TrimSpace(purpose) != purpose:
		return fmt.Errorf("the purpose %q begins or ends with a space, %s", purpose, consequence)
	}
	return nil
}

// CheckStepKeys compares the steps for which an operator wants the calls' keys with the steps that
// those calls ran. steps holds the names of nested steps, outermost first. If it's empty although a
// call has steps, the error wraps [ErrStepNeeded]. Naming another step only causes a warning, because
// a call may have sent several keys.
func (s *Store) CheckStepKeys(ctx context.Context, calls []Record, steps []string) (warning string, _ error) {
	stopped, err := s.stepsStoppedIn(ctx, calls)
	if err != nil {
		return "", err
	}
	if len(steps) > 0 {
		asked := steprecord.DisplayName(identity.JoinParts(steps...))
		others := slices.DeleteFunc(stopped, func(name string) bool { return name == asked })
		if len(others) == 0 {
			return "", nil
		}
		return fmt.Sprintf("You asked for the key of step %q, but a call stopped in the steps %q, which send different keys.", asked, others), nil
	}
	if len(stopped) > 0 {
		return "", fmt.Errorf("a call stopped in the steps %q, and %w", stopped, ErrStepNeeded)
	}

	// The record of an interrupted step may have expired, or an operator may have settled it.
	records := make([]driver.Record, len(calls))
	for i := range calls {
		records[i] = driver.Record{Key: calls[i].Stored, Generation: calls[i].generation}
	}
	_, err = s.forEachJob(records, func(call *driver.Record) (bool, error) { return false, s.checkFinishedNoStep(ctx, call) })
	return "", err
}

func (s *Store) checkFinishedNoStep(ctx context.Context, call *driver.Record) error {
	finished, err := s.finishedSteps(ctx, call)
	var names []string
	for _, step := range finished {
		if step.Name != enlist.MarkStepName {
			names = append(names, steprecord.NameInList(step.Name))
		}
	}
	if len(names) > 0 {
		return fmt.Errorf("a call finished the steps %q, and %w", names, ErrStepNeeded)
	}
	return err
}

// stepsStoppedIn returns the innermost interrupted steps of all the calls. It scans the store once,
// whereas [Store.InterruptedSteps] would for each call.
func (s *Store) stepsStoppedIn(ctx context.Context, calls []Record) ([]string, error) {
	if len(calls) == 0 {
		return nil, nil
	}
	prefixesByScope := map[string][]string{}
	for i := range calls {
		key := calls[i].Stored
		scope := steprecord.Key(key, 0, "").Scope
		prefixesByScope[scope] = append(prefixesByScope[scope], identity.JoinParts(key.ID, strconv.FormatInt(calls[i].generation, 10)))
	}
	p := driver.ListParams{SkipCompleted: true}
	if len(prefixesByScope) == 1 {
		p.Scope = steprecord.Key(calls[0].Stored, 0, "").Scope
	}

	var names []string
	_, err := scanRecords(ctx, s.driver.Lister, p, ScanAll, func(records []driver.Record) {
		for i := range records {
			if r := &records[i]; r.State != driver.StateCompleted && r.Attempt > 0 {
				names = append(names, stepNameAmong(r.Key.ID, prefixesByScope[r.Key.Scope]))
			}
		}
	})
	slices.Sort(names)
	names = slices.Compact(names)
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return name == "" || slices.ContainsFunc(names, func(inner string) bool { return strings.HasPrefix(inner, name+" / ") })
	}), err
}

// stepNameAmong returns the name in a step's ID, or "" if the ID begins with none of the calls'
// prefixes. A shortened ID has lost its end, which may include a part of its prefix.
func stepNameAmong(id string, prefixes []string) string {
	hasPrefix := func(prefix string) bool { return strings.HasPrefix(id, prefix) }
	if isShortened(id) {
		kept := keptOf(id)
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return hasPrefix(prefix) || strings.HasPrefix(prefix, kept) }) {
			return steprecord.ShortenedName
		}
	} else if parts, ok := identity.SplitParts(id); ok && len(parts) == 3 && slices.ContainsFunc(prefixes, hasPrefix) {
		return steprecord.DisplayName(parts[2])
	}
	return ""
}
