package identity_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/big"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/idem-go/idem/internal/format/identity"
)

// The corrector has its own model of encoding/json. To find where a new version of Go departs from
// that model, this test puts each kind of amount in each place in a request. The generated
// types in internal/tests/jsontypes cover more places.
func TestDifferentAmountsNeverMatchSilently(t *testing.T) {
	t.Parallel()
	wantNoSilentMatch(t, 5, 900)
	wantNoSilentMatch(t, Amount{5}, Amount{900})
	wantNoSilentMatch(t, price{"EUR", 5}, price{"EUR", 900})
	wantNoSilentMatch(t, *big.NewInt(5), *big.NewInt(900))
	wantNoSilentMatch(t, time.Unix(5, 0), time.Unix(900, 0))
}

func wantNoSilentMatch[T any](t *testing.T, small, large T) {
	t.Helper()
	for inner, place := range placesFor[T]() {
		for outer, surround := range placesFor[any]() {
			if matchesSilently(of(surround(place(small))), of(surround(place(large)))) {
				t.Errorf("two values of %T match (%s, inside %s)", small, inner, outer)
			}
		}
	}
}

func matchesSilently(first, second any) bool {
	stored, firstErr := identity.Fingerprint(nil, first)
	retry, secondErr := identity.Fingerprint(nil, second)
	if firstErr != nil || secondErr != nil || slices.ContainsFunc(retry.Unseen, func(p identity.UnseenPart) bool { return p.IsSet }) {
		return false
	}
	return bytes.Equal(stored.Current, retry.Current) || bytes.Equal(stored.Current, retry.Former)
}

// placesFor returns functions that each put a value somewhere inside a larger one.
func placesFor[T any]() map[string]func(T) any {
	return map[string]func(T) any{
		"pointer":          func(v T) any { return &v },
		"slice":            func(v T) any { return []T{v} },
		"interface":        func(v T) any { return []fmt.Stringer{credit{v}} },
		"unexported field": func(v T) any { return unexported[T]{v} },
		"shadowed field":   func(v T) any { return parties{Sender: Sender{Name: v}} },

		"name with an umlaut": func(v T) any { return taggedFields[T]{Umlaut: v} },
		"name with a space":   func(v T) any { return taggedFields[T]{Space: v} },
		"omitempty":           func(v T) any { return taggedFields[T]{OmitEmpty: v} },
		"omitzero":            func(v T) any { return taggedFields[T]{OmitZero: v} },

		"string key":  func(v T) any { return map[string]T{"a": v} },
		"integer key": func(v T) any { return map[int]T{-1: v} },
		"float key":   func(v T) any { return map[float64]T{1.5: v} },
		"enum key":    func(v T) any { return map[slog.Level]T{slog.LevelWarn: v} },
		"address key": func(v T) any { return map[netip.Addr]T{netip.IPv6Loopback(): v} },
		"number key":  func(v T) any { return map[json.Number]T{"1": v} },

		"beside a time":             func(v T) any { return besideTime{Extra: v} },
		"beside an address":         func(v T) any { return besideAddress[T]{Value: v} },
		"beside a number":           func(v T) any { return besideNumber[T]{Value: v} },
		"beside a number, embedded": func(v T) any { return struct{ besideNumber[T] }{besideNumber[T]{Value: v}} },
		"beside two marshalers":     func(v T) any { return besideTwoMarshalers[T]{zeroDecimal: zeroDecimal{}, Value: v} },
	}
}

type (
	taggedFields[T any] struct {
		Umlaut    T `json:"größe"`
		Space     T `json:"a b"` //nolint:tagliatelle // the space is the point
		OmitEmpty T `json:"omitEmpty,omitempty"`
		OmitZero  T `json:"omitZero,omitzero"`
	}
	besideAddress[T any] struct {
		netip.Addr

		Value T
	}
	besideNumber[T any] struct {
		json.Number

		Value T
	}

	// besideTwoMarshalers inherits only the time's AppendText, because the other methods are
	// ambiguous.
	besideTwoMarshalers[T any] struct {
		time.Time
		zeroDecimal

		Value T
	}
	zeroDecimal struct{}
)

func (zeroDecimal) MarshalText() ([]byte, error) { return []byte("0"), nil }
func (zeroDecimal) MarshalJSON() ([]byte, error) { return []byte("0"), nil }
