package core

import (
	"cmp"
	"fmt"
	"time"
)

// CheckDuration rejects anything under 1 ms, which usually means that the unit was forgotten. For
// example, WithLeaseTTL(30) is 30 ns.
func CheckDuration(option string, d time.Duration) error {
	const shortest = time.Millisecond
	switch {
	case d <= 0, d < shortest && d%time.Microsecond == 0:
		return fmt.Errorf("%s(%v): the duration must be at least %v", option, d, shortest)
	case d < shortest:
		return fmt.Errorf("%s(%v): the duration must be at least %v; did you mean %d*time.Second?", option, d, shortest, d)
	// A wait is often what's left until a deadline, and a short one does no harm.
	case d%time.Millisecond != 0 && seemsToLackUnit(d) && option != "WithWait":
		return missingUnitError(option, d)
	}
	return nil
}

// CheckUnits finds the retentions that seem to lack their unit although [CheckDuration] accepted
// them, because they're a whole number of milliseconds.
func (cfg *Config) CheckUnits() error {
	return cmp.Or(CheckUnit("WithRetention", cfg.Retention), CheckUnit("WithFailureRetention", cfg.FailureRetention),
		CheckUnit("WithTombstone", cfg.Tombstone))
}

// CheckUnit returns an error if d seems to be a number of seconds or milliseconds that lacks its unit.
func CheckUnit(option string, d time.Duration) error {
	if seemsToLackUnit(d) {
		return missingUnitError(option, d)
	}
	return nil
}

// LogMissingUnit logs err instead of returning it, because a program that computes a duration for
// each call can hit such a number by chance.
func (op *Operation) LogMissingUnit(err error) {
	if err != nil && op.reported.texts.add("missing unit") {
		op.logSetupHazard(err.Error())
	}
}

func missingUnitError(option string, d time.Duration) error {
	return fmt.Errorf("%s is only %v; if you passed a number of seconds or milliseconds, multiply it by time.Second or time.Millisecond, "+
		"and otherwise round it to 10 ms", option, d)
}

// seemsToLackUnit recognizes a number of seconds or milliseconds that's too large for
// [CheckDuration] to catch, such as 30*24*60*60. Tests choose short durations on purpose, so d must
// be a round period in one of those units, and must not be a round duration itself.
func seemsToLackUnit(d time.Duration) bool {
	const (
		dayInSeconds       = 24 * 60 * 60
		dayInMillis        = 1000 * dayInSeconds
		tenMinutesInMillis = 10 * 60 * 1000
	)
	switch {
	case d < time.Second:
		return d%time.Millisecond != 0 && (d%dayInSeconds == 0 || d%tenMinutesInMillis == 0)
	case d < time.Minute:
		return d%(10*time.Millisecond) != 0 && d%dayInMillis == 0
	}
	return false
}
